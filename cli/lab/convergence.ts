import { LabViolation } from "./rules.ts";
import type { Sample } from "./status.ts";
import { entriesOf, indexOf, lacks, logEnd } from "./status.ts";
import { entryText, logText, seconds } from "./words.ts";

export interface LabWrite {
  readonly command: string;
  readonly leader: Sample;
  readonly tookMs: number;
}

interface WrittenCluster {
  readonly now: number;
  readonly writes: readonly LabWrite[];
  callsCommitted(sample: Sample, command: string): boolean | null;
}

/** The leader, if all others are followers in its term. */
export function leaderOf(samples: readonly Sample[]): Sample | undefined {
  const leader = samples.find(({ role }) => role === "Leader");
  return samples.every((one) => one === leader || (one.role === "Follower" && one.term === leader?.term))
    ? leader
    : undefined;
}

/** What is wrong if the connected `nodes` stay as they are for `waitedMs`. null: they have converged. */
export function differenceOf(
  cluster: WrittenCluster,
  leader: Sample,
  nodes: readonly Sample[],
  waitedMs: number,
): LabViolation | null {
  const late = `after ${seconds(waitedMs)}, at ${seconds(cluster.now)},`;
  const leaders = `leader ${leader.id} has ${logText(leader.log ?? [])}`;
  const behind = ({ id }: Sample, how: string) =>
    new LabViolation("catches-up", `${id} does not catch up: ${late} ${how}`);
  for (const { command, leader: by } of leader.log === null ? [] : cluster.writes) {
    if (indexOf(leader, command) !== null) continue;
    return new LabViolation(
      "keeps-committed",
      `acknowledged write lost: ${by.id} took ${command} at ${seconds(by.atMs)}, but ${late} ${leaders}`,
    );
  }
  for (const node of nodes) {
    const gap = gapOf(cluster, leader, node);
    if (gap !== null) return behind(node, `it ${gap}. It has ${logText(node.log ?? [])}, ${leaders}`);
    if ((node.logLength ?? 0) < (leader.logLength ?? 0)) {
      return behind(
        node,
        `its log has ${node.logLength} entries, that of leader ${leader.id} ${leader.logLength}`,
      );
    }
  }
  const last = cluster.writes.at(-1)?.command;
  if (last !== undefined && cluster.callsCommitted(leader, last) === false) {
    return new LabViolation(
      "serves",
      `${last} is not committed: ${late} ${leaders} and commitIndex ${leader.commitIndex}`,
    );
  }
  const old = nodes.find(({ commitIndex }) => (commitIndex ?? 0) < (leader.commitIndex ?? 0));
  if (old === undefined) return null;
  return behind(
    old,
    `its commitIndex is ${old.commitIndex}, that of leader ${leader.id} ${leader.commitIndex}`,
  );
}

/** A longer log is no fault: what a deposed leader took stays until an entry replaces it. */
function gapOf({ writes }: WrittenCluster, leader: Sample, node: Sample): string | null {
  if (node.isLogInferred) {
    const write = node.log && writes.find(({ command }) => indexOf(node, command) === null);
    return write ? `lacks ${write.command}` : null;
  }
  const missing = entriesOf(leader).find((one) => lacks(node, ...one));
  if (missing === undefined) return null;
  return `${missing[0] < logEnd(node) ? "has another entry in the place of" : "lacks"} ${entryText(missing[1])}`;
}

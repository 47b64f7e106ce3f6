import type { Exchange } from "./exchange.ts";
import { LabViolation } from "./rules.ts";
import type { Sample } from "./status.ts";
import { entriesOf, indexOf, lacks, logEnd } from "./status.ts";
import { entryText, logText, seconds } from "./words.ts";

export interface LabWrite {
  readonly command: string;
  readonly leader: Sample;
  readonly tookMs: number;
  /** The leader's response, with the lab's interpretation of it. */
  readonly answer: string;
  readonly exchange: Exchange;
}

/** A follower has all entries, and only its commitIndex is behind. */
export class CommitLag extends LabViolation {}

interface WrittenCluster {
  readonly now: number;
  readonly writes: readonly LabWrite[];
  readonly findings: { readonly hasCommitLag: boolean };
  wasReplicated(command: string): boolean;
  reportsCommitted(sample: Sample, command: string): boolean | null;
}

/** The leader, if all others are followers in its term. */
export function leaderOf(samples: readonly Sample[]): Sample | undefined {
  const leader = samples.find(({ role }) => role === "Leader");
  return samples.every((one) => one === leader || (one.role === "Follower" && one.term === leader?.term))
    ? leader
    : undefined;
}

/** Returns the violation to report if `nodes` are still in this state after `waitedMs`, or null if they have converged. */
export function differenceOf(
  cluster: WrittenCluster,
  leader: Sample,
  nodes: readonly Sample[],
  waitedMs: number,
): LabViolation | null {
  const late = `after ${seconds(waitedMs)}, at ${seconds(cluster.now)},`;
  const leaders = `leader ${leader.id} has ${logText(leader.log ?? [])}`;
  const behind = ({ id }: Sample, how: string, Violation = LabViolation) =>
    new Violation("catches-up", `${id} did not catch up: ${late} ${how}`, { node: id });
  for (const { command, leader: by } of leader.log === null ? [] : cluster.writes) {
    if (indexOf(leader, command) !== null) continue;
    return new LabViolation(
      "keeps-committed",
      `acknowledged write lost: ${by.id} accepted ${command} at ${seconds(by.atMs)}, but ${late} ${leaders}`,
      { node: leader.id },
    );
  }
  const others = nodes.filter((node) => node !== leader);
  const alone = cluster.writes.find(
    ({ command }) =>
      !cluster.wasReplicated(command) &&
      others.every(
        (node) =>
          node.log !== null &&
          indexOf(node, command) === null &&
          (node.logLength ?? 0) < (leader.logLength ?? 1),
      ),
  );
  if (alone !== undefined) {
    return new LabViolation(
      "majority-commits",
      `commit without a majority: ${late} no follower has ${alone.command}, but ${alone.leader.id} had responded with ${alone.answer}`,
      { node: others[0]?.id, exchange: alone.exchange },
    );
  }
  for (const node of nodes) {
    const gap = gapOf(cluster, leader, node);
    if (gap !== null) return behind(node, `it ${gap}. It has ${logText(node.log ?? [])}, while ${leaders}`);
    if ((node.logLength ?? 0) < (leader.logLength ?? 0)) {
      return behind(
        node,
        `its log has ${node.logLength} entries, while leader ${leader.id} has ${leader.logLength}`,
      );
    }
  }
  const last = cluster.writes.at(-1)?.command;
  if (last !== undefined && cluster.reportsCommitted(leader, last) === false) {
    return new LabViolation(
      "serves",
      `${last} is not committed: ${late} ${leaders} and commitIndex ${leader.commitIndex}`,
      { node: leader.id },
    );
  }
  const old = nodes.find(({ commitIndex }) => (commitIndex ?? 0) < (leader.commitIndex ?? 0));
  if (old === undefined || cluster.findings.hasCommitLag) return null;
  return behind(
    old,
    `its commitIndex is ${old.commitIndex}, while leader ${leader.id} has commitIndex ${leader.commitIndex}`,
    CommitLag,
  );
}

/**
 * Describes the first of the leader's entries that `node` lacks, or returns null. A longer log is not an error, because a
 * deposed leader's entries stay until they are overwritten.
 */
function gapOf({ writes }: WrittenCluster, leader: Sample, node: Sample): string | null {
  if (node.isLogInferred) {
    const write = node.log && writes.find(({ command }) => indexOf(node, command) === null);
    return write ? `is missing ${write.command}` : null;
  }
  const missing = entriesOf(leader).find((one) => lacks(node, ...one));
  if (missing === undefined) return null;
  return `${missing[0] < logEnd(node) ? "has a different entry instead of" : "is missing"} ${entryText(missing[1])}`;
}

import type { Entry, NodeId, ReadOutcome, RoleName } from "../../../shared/raft/types.ts";
import type { Local } from "./local.ts";
import { completableWrites, votersOf } from "./local.ts";

/** The invariants of paper Figure 3, checked from outside the core, and the linearizability of reads. */

/** What tells entries of one index apart: the term, then a command's data if it has any. Such as "2" or "2a". */
export function nameOf({ term, data }: Entry): string {
  return `${term}${data ?? ""}`;
}

export interface Facts {
  readonly id: NodeId;
  readonly role: RoleName;
  readonly term: number;
  readonly commitIndex: number;
  /** Name of each entry in memory, and on disk. A replaced instance has no disk. */
  readonly log: readonly string[];
  readonly disk: readonly string[];
  readonly isReplaced: boolean;
  /** It leads a term that it won before its start. */
  readonly hasResumed: boolean;
  readonly durableTerm: number;
  readonly writes: number;
  /** By the newest configuration in its log. */
  readonly voters: readonly NodeId[];
}

export function factsOf(local: Local): Facts {
  const { id, core, log, image, replaced } = local;
  const { role, term, commitIndex } = core.view();
  return {
    id,
    role,
    term,
    commitIndex,
    log: log.map(nameOf),
    disk: replaced ? [] : image.log.map(nameOf),
    isReplaced: replaced !== undefined,
    hasResumed: role === "Leader" && (image.leader?.starts ?? 0) > 0,
    durableTerm: image.hardState.term,
    writes: completableWrites(local),
    voters: votersOf(log.findLast(({ kind }) => kind === "configuration")?.configuration ?? null),
  };
}

export function standingOf({ role, isReplaced, hasResumed }: Facts): string {
  if (isReplaced) return "replaced";
  if (role !== "Leader") return "follower";
  return hasResumed ? "resumed" : "elected";
}

/** What was seen so far: who led which term, and each committed entry's name with the term and the voters of its commit. */
export interface History {
  readonly leaders: readonly (NodeId | null)[];
  readonly committed: readonly (readonly [name: string, inTerm: number, voters: readonly NodeId[]])[];
}

export function firstHistory(founders: readonly NodeId[]): History {
  return { leaders: [], committed: [["1", 1, founders]] };
}

export function historyAfter(history: History, { id, role, term, commitIndex, log, voters }: Facts): History {
  let { leaders, committed } = history;
  if (role === "Leader" && (leaders[term] ?? null) === null) {
    leaders = Array.from({ length: Math.max(leaders.length, term + 1) }, (_, i) =>
      i === term ? id : (leaders[i] ?? null),
    );
  }
  if (commitIndex > committed.length) {
    const more = log.slice(committed.length, commitIndex).map((name) => [name, term, voters] as const);
    committed = [...committed, ...more];
  }
  return leaders === history.leaders && committed === history.committed ? history : { leaders, committed };
}

export interface Broken {
  readonly rule:
    | "election safety"
    | "leader completeness"
    | "committed never changes"
    | "committed is durable"
    | "log matching"
    | "reads are linearizable";
  readonly detail: string;
}

/** A read's id is what was committed when it began (local.ts). Its index may not be lower. */
export function staleRead(id: NodeId, reads: readonly ReadOutcome[]): Broken | null {
  const stale = reads.find(({ readId, readIndex }) => readIndex !== null && readIndex < readId);
  if (stale === undefined) return null;
  const detail = `${id} reads at ${stale.readIndex}, but ${stale.readId} was committed before`;
  return { rule: "reads are linearizable", detail };
}

/** The invariant that the step of the node at `at` has violated, if any. */
export function broken(before: History, nodes: readonly Facts[], at: number): Broken | null {
  const moved = nodes[at] as Facts;
  const { id, role, term, commitIndex, log } = moved;
  const rival = before.leaders[term];
  if (role === "Leader" && rival && rival !== id)
    return { rule: "election safety", detail: `${rival} and ${id} lead term ${term}` };
  const { committed } = historyAfter(before, moved);
  for (let index = 1; index <= commitIndex; index++) {
    const [name] = committed[index - 1] ?? [];
    if (log[index - 1] !== name) {
      const detail = `${index}@${name} was committed, ${id} has committed ${index}@${log[index - 1]}`;
      return { rule: "committed never changes", detail };
    }
  }
  for (const leader of nodes) {
    if (leader.role !== "Leader") continue;
    const missing = committed.findIndex(
      ([name, inTerm], i) => inTerm < leader.term && leader.log[i] !== name,
    );
    if (missing >= 0) {
      const entry = `${missing + 1}@${committed[missing]?.[0]}`;
      return {
        rule: "leader completeness",
        detail: `${leader.id} leads term ${leader.term} without ${entry}`,
      };
    }
  }
  for (const [i, [name, , voters]] of committed.entries()) {
    const holders = nodes.filter((node) => node.disk[i] === name && voters.includes(node.id));
    if (2 * holders.length <= voters.length) {
      const where = holders.map((node) => node.id).join(" and ") || "nobody";
      return { rule: "committed is durable", detail: `${i + 1}@${name} is on the disk of ${where}` };
    }
  }
  // A replaced instance may hold entries that its successor lacks. It must neither send nor commit them.
  for (const other of moved.isReplaced ? [] : nodes) {
    if (other !== moved && !other.isReplaced && !matching(log, other.log))
      return {
        rule: "log matching",
        detail: `${id} ${log.join(" ")} and ${other.id} ${other.log.join(" ")}`,
      };
  }
  return null;
}

/** Up to the last index where both have an entry of one term, all entries are the same. */
function matching(one: readonly string[], other: readonly string[]): boolean {
  let index = Math.min(one.length, other.length) - 1;
  while (index >= 0 && termOf(one[index]) !== termOf(other[index])) index--;
  for (; index >= 0; index--) if (one[index] !== other[index]) return false;
  return true;
}

function termOf(name = ""): number {
  return Number.parseInt(name, 10);
}

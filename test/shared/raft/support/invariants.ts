import type { NodeId, RoleName } from "../../../../shared/raft/types.ts";

/**
 * The invariants of paper Figure 3, checked from outside the Raft instance: after each step of a test's cluster, and by the
 * model checker.
 */

export interface Observed {
  readonly id: NodeId;
  readonly role: RoleName;
  readonly term: number;
  readonly commitIndex: number;
  /**
   * A label for each entry in memory (`log`) and on disk (`disk`). A label begins with the term, and distinguishes different
   * entries at the same index.
   */
  readonly log: readonly string[];
  readonly disk: readonly string[];
  /** Whether another instance has replaced this instance. A replaced instance has no disk. */
  readonly isReplaced: boolean;
  /** The voters of the newest configuration in the node's log. */
  readonly voters: readonly NodeId[];
}

/**
 * The observations so far: the leader of each term, and for each committed entry its label and the term and voters at its
 * commit.
 */
export interface History {
  readonly leaders: readonly (NodeId | null)[];
  readonly committed: readonly (readonly [name: string, inTerm: number, voters: readonly NodeId[]])[];
}

export function historyAfter(
  history: History,
  { id, role, term, commitIndex, log, voters }: Observed,
): History {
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
  readonly rule: string;
  readonly detail: string;
}

/**
 * Returns the invariant that the latest event at `nodes[at]` has violated, if any. `quorum` is the number of disks that must
 * hold a committed entry. By default, a majority of the entry's voters must hold it.
 */
export function broken(
  before: History,
  nodes: readonly Observed[],
  at: number,
  quorum?: number,
): Broken | null {
  const moved = nodes[at] as Observed;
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
    const holders = nodes.filter(
      (node) => node.disk[i] === name && (quorum !== undefined || voters.includes(node.id)),
    );
    if (holders.length < (quorum ?? Math.floor(voters.length / 2) + 1)) {
      const where = holders.map((node) => node.id).join(" and ") || "no node";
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

/** Checks the Log Matching property: both logs are identical up to the last index at which their terms are equal. */
function matching(one: readonly string[], other: readonly string[]): boolean {
  let index = Math.min(one.length, other.length) - 1;
  while (index >= 0 && termOf(one[index]) !== termOf(other[index])) index--;
  for (; index >= 0; index--) if (one[index] !== other[index]) return false;
  return true;
}

function termOf(name = ""): number {
  return Number.parseInt(name, 10);
}

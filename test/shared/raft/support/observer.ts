import type { Entry, NodeId, RoleName } from "../../../../shared/raft/types.ts";
import type { Image } from "./disk.ts";
import type { Broken, History, Observed } from "./invariants.ts";
import { broken, historyAfter } from "./invariants.ts";

/** One machine of a test's cluster at one moment. */
export interface MachineState {
  readonly id: NodeId;
  /** The number of the node's starts. Volatile state may go back from one start to the next. */
  readonly boot: number;
  /** The node's volatile state, or null while the machine is down. */
  readonly running: null | {
    readonly role: RoleName;
    readonly term: number;
    readonly commitIndex: number;
    readonly log: readonly Entry[];
  };
  readonly image: Image;
}

/** Checks the Raft instance's invariants after each step, and that terms, commits and a leader's log never go back. */
export class Observer {
  readonly #quorum: number;
  #history: History = { leaders: [], committed: [] };
  #before: readonly MachineState[] = [];

  /** `quorum` is the number of disks that must hold each committed entry. */
  constructor(quorum: number) {
    this.#quorum = quorum;
  }

  /**
   * Returns the first violated invariant, or null. Pass the machines in the same order each time, because they are compared
   * by position.
   */
  check(machines: readonly MachineState[]): Broken | null {
    const before = this.#before;
    this.#before = machines;
    const nodes = machines.map(observed);
    for (const [at, now] of machines.entries()) {
      const then = before[at];
      if (then !== undefined && isUnchanged(then, now)) continue;
      const found =
        broken(this.#history, nodes, at, this.#quorum) ?? lostVote(now) ?? (then && regression(then, now));
      if (found) return found;
      this.#history = historyAfter(this.#history, nodes[at]!);
    }
    return null;
  }
}

function observed({ id, running, image }: MachineState): Observed {
  const { role, term, commitIndex, log } =
    running ?? ({ role: "Follower", term: 0, commitIndex: 0, log: image.log } as const);
  return {
    id,
    role,
    term,
    commitIndex,
    log: namesOf(log),
    disk: namesOf(image.log),
    isReplaced: false,
    voters: [],
  };
}

/** Caches the entry names of each log. Logs are immutable, and most steps do not replace them. */
const names = new WeakMap<readonly Entry[], readonly string[]>();

function namesOf(log: readonly Entry[]): readonly string[] {
  if (!names.has(log))
    names.set(
      log,
      log.map(({ term, kind, data }) => `${term} (${String(data ?? "")} ${kind})`),
    );
  return names.get(log)!;
}

function isUnchanged({ boot, image, running: then }: MachineState, now: MachineState): boolean {
  const fields = ["role", "term", "commitIndex", "log"] as const;
  return (
    boot === now.boot && image === now.image && fields.every((name) => then?.[name] === now.running?.[name])
  );
}

function lostVote({ id, running, image: { hardState } }: MachineState): Broken | null {
  if (running?.role !== "Leader" || (hardState.term === running.term && hardState.votedFor === id))
    return null;
  return { rule: "a leader's vote is durable", detail: `${id} leads term ${running.term}` };
}

function regression(then: MachineState, now: MachineState): Broken | null {
  const falls = (what: string): Broken => ({ rule: "monotonic", detail: `${what} of ${now.id} falls` });
  if (now.image.hardState.term < then.image.hardState.term) return falls("durable term");
  const [before, after] = [then.running, now.running];
  if (now.boot !== then.boot || before === null || after === null) return null;
  if (after.term < before.term) return falls("term");
  if (after.commitIndex < before.commitIndex) return falls("commit");
  const goesOnLeading = before.role === "Leader" && after.role === "Leader" && after.term === before.term;
  if (!goesOnLeading || before.log.every((entry, at) => same(entry, after.log[at]))) return null;
  return { rule: "a leader only appends", detail: now.id };
}

export function same(one: Entry | undefined, other: Entry | undefined): boolean {
  if (one === other) return true;
  if (one === undefined || other === undefined) return false;
  return one.term === other.term && one.kind === other.kind && one.data === other.data;
}

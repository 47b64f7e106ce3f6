import type { Entry, NodeId, ReadOutcome } from "../../../shared/raft/types.ts";
import type { Broken, History, Observed } from "../../shared/raft/support/invariants.ts";
import type { Local } from "./local.ts";
import { completableWrites, votersOf } from "./local.ts";

/** What the core's invariants need to know of a node of the model, and the linearizability of reads. */

/** Returns a name that distinguishes entries with the same index: the term, then any command data, such as "2" or "2a". */
export function nameOf({ term, data }: Entry): string {
  return `${term}${data ?? ""}`;
}

export interface Facts extends Observed {
  /** Whether the node leads a term that it won before its restart. */
  readonly hasResumed: boolean;
  readonly durableTerm: number;
  readonly writes: number;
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

export function firstHistory(initialMembers: readonly NodeId[]): History {
  return { leaders: [], committed: [["1", 1, initialMembers]] };
}

/** A read's id is what was committed when it began (local.ts). Its index may not be lower. */
export function staleRead(id: NodeId, reads: readonly ReadOutcome[]): Broken | null {
  const stale = reads.find(({ readId, readIndex }) => readIndex !== null && readIndex < readId);
  if (stale === undefined) return null;
  const detail = `${id} reads at ${stale.readIndex}, but ${stale.readId} was committed before`;
  return { rule: "reads are linearizable", detail };
}

import type { LogIndex } from "../../raft/types.ts";
import type { Payload, UncountedEntry } from "../../storage/entry.ts";
import type { RaftReader } from "../core.ts";
import type { LogTail } from "../log/log-tail.ts";
import type { Applier } from "../state-machine/applier.ts";

/** Yields a leader's unapplied commands from `first` to `last`, including those of this turn, which `tail` still lacks. */
export function* unappliedEntries(
  { applier, raft, tail }: { readonly applier: Applier; readonly raft: RaftReader; readonly tail: LogTail },
  first: LogIndex = 0,
  last: LogIndex = raft.lastIndex,
): Generator<UncountedEntry, void> {
  let next = Math.max(first, applier.applied + 1);
  let staged = Math.min(last, tail.lastIndex);
  // A node may have replaced entries as a follower in the turn in which it was elected.
  while (staged >= next && raft.untakenEntryAt(staged) !== undefined) staged--;
  for (const entry of tail.range(next, staged)) if (entry.kind === "command") yield entry;
  for (next = Math.max(next, staged + 1); next <= last; next++) {
    const entry = raft.untakenEntryAt(next)!;
    if (entry.kind === "command") yield { ...entry, data: entry.data as Payload };
  }
}

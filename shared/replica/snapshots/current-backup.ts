import { invariant, RaftLiteError } from "../../errors.ts";
import type { LogIndex } from "../../raft/types.ts";
import { DELETION_SCHEMA } from "../../storage/deletion.ts";
import type { LogEntry } from "../../storage/entry.ts";
import { withoutFingerprint } from "../../storage/entry.ts";
import { bindEntry, bodyOf, COMMAND_KIND, entryOf } from "../../storage/entry-row.ts";
import type { LogStore } from "../../storage/log-store.ts";
import type { DurableStorage, SqlBinding } from "../../storage/port.ts";
import type { TableRows } from "../../storage/table-rows.ts";
import type { BodyParts } from "../../storage/trimmed-entry.ts";
import { trim } from "../../storage/trimmed-entry.ts";
import { SESSION_TABLES } from "../dedup/command-dedup.ts";
import { LogTail, logChangedError } from "../log/log-tail.ts";
import type { Applier } from "../state-machine/applier.ts";
import type { CopyableKind, CurrentState } from "../state-machine/kind.ts";
import { kindOf } from "../state-machine/kind.ts";
import type { StateMachine } from "../state-machine/state-machine.ts";
import { FrameWriter, SNAPSHOT_FORMAT } from "./frames.ts";
import { openingApplier } from "./offline.ts";
import { ENTRIES, entryPages, TOGETHER_BYTES } from "./snapshot.ts";

/**
 * Backups of the key-value store and of objects. A copy of a node's tables would hold the recent log and the results of calls,
 * and so deleted values and the texts of exceptions. These backups have the same format (frames.ts), but are built from the
 * state: they look like a node that has just compacted its whole log.
 */

export interface CurrentSource {
  readonly storage: DurableStorage;
  readonly log: LogStore;
  readonly tail: LogTail;
  readonly applier: Applier;
  readonly kind: CopyableKind;
}

/** See `Backup.next`. */
const PAUSE = new Uint8Array(0);
const FIND_DELETION = `SELECT idx FROM entries WHERE idx > ? AND kind = ${COMMAND_KIND} AND schema = ? LIMIT 1`;

/**
 * Reads a backup of the state as it is at the first call of `next`. Entries may be applied meanwhile, but the log must not be
 * compacted. Throws `no-copy` and `copy-too-slow`.
 */
export function* readCurrentBackup(source: CurrentSource): Generator<Uint8Array, void> {
  const { log, tail, applier, kind } = source;
  const index = applier.applied;
  // A compacted entry cannot be read, but the log remembers its term and time.
  const [last] = index > log.start.index ? tail.read(index, index, 0) : [];
  const term = last?.term ?? log.termAt(index);
  const time = last?.data.time ?? log.start.time;
  const start = { index, time, commands: tail.commandIndexAfter(index) };
  const calls = applier.dedup.copyIds();
  const state = kind.copyCurrent({ index, term, time });
  try {
    const frames = new FrameWriter();
    const head = { format: SNAPSHOT_FORMAT, start, applied: index, after: 0, isCurrent: true };
    yield frames.write({ kind: "head", head });
    for (const pages of [state.rows, neededEntries(source, state, index), calls]) {
      for (const rows of pages) {
        if (rows.rows.length > 0) yield frames.write({ kind: "rows", rows });
        yield PAUSE;
      }
    }
    const tables = [ENTRIES.table, ...state.tables, ...SESSION_TABLES.map(({ table }) => table)];
    const end = { index, contained: index, term, clusterId: log.clusterId!, tables };
    yield frames.write({ kind: "end", end });
  } finally {
    state.end();
  }
}

/**
 * Like `readCurrentBackup`, for the state that the whole stored log would produce, including entries that may be uncommitted.
 * A second state machine applies them in memory. Throws `log-changed` if the node replaces them, or applies a later entry.
 */
export function* readBackupWithTail(source: CurrentSource): Generator<Uint8Array, void> {
  const { log, applier, kind } = source;
  const last = log.lastIndex;
  const term = log.termAt(last);
  const machine = kind.fork();
  // Unless its state is in memory, the second state machine reads the node's own tables, so they must not change.
  const release = machine.volatile ? undefined : applier.holdFlushes();
  try {
    for (const part of applyingTail(source, machine, last)) {
      yield part;
      if (applier.applied > last || log.lastIndex < last || log.termAt(last) !== term)
        throw logChangedError();
    }
  } finally {
    release?.();
  }
}

function* applyingTail(
  source: CurrentSource,
  machine: StateMachine,
  last: LogIndex,
): Generator<Uint8Array, void> {
  const { storage, log } = source;
  // Applying a group's deletion would erase the node's storage.
  if (storage.sql.exec(FIND_DELETION, source.applier.applied, DELETION_SCHEMA).toArray().length > 0)
    throw new RaftLiteError(
      "no-copy",
      "this member's log holds a deletion of the group that a majority must decide first",
      { status: 501 },
    );
  const opening = openingApplier(storage, log, machine);
  let step = opening.next();
  for (; !step.done; step = opening.next()) yield PAUSE;
  const applier = step.value;
  applier.commitTo(last);
  for (const _ of applier.replaying(0)) yield PAUSE;
  if (applier.problem !== null) {
    const message = `this program is too old for the log (${applier.problem}): use a newer one`;
    throw new RaftLiteError("no-copy", message, { status: 501 });
  }
  const kind = kindOf(machine) as CopyableKind;
  // In the node's own tail, a leader may already have replaced the stored entries that were applied here.
  yield* readCurrentBackup({ storage, log, tail: new LogTail(log), applier, kind });
}

/** Yields the entries up to `upTo` that compaction would keep, with the commands trimmed to their current values. */
function* neededEntries(
  { storage, log, tail }: CurrentSource,
  state: CurrentState,
  upTo: LogIndex,
): Generator<TableRows, void> {
  const stored = Math.min(upTo, log.applied);
  for (const rows of entryPages(storage.sql, 0, stored)) {
    const values = state.takeValuesUpTo(rows.at(-1)!.idx);
    const needed = rows.filter(({ idx, kind }) => kind !== COMMAND_KIND || values.has(idx));
    yield trimmedRows(needed.map(entryOf), values);
  }
  // An entry can be applied before it is stored.
  for (let last = stored; last < upTo;) {
    const entries = tail.read(last + 1, upTo, TOGETHER_BYTES);
    last = entries.at(-1)!.index;
    const values = state.takeValuesUpTo(last);
    const needed = entries.filter(({ index, kind }) => kind !== "command" || values.has(index));
    yield trimmedRows(needed, values);
  }
  // Every value must have been taken by now.
  checkFound(state.takeValuesUpTo(Number.MAX_SAFE_INTEGER).size === 0);
}

function trimmedRows(entries: readonly LogEntry[], values: ReadonlyMap<LogIndex, BodyParts>): TableRows {
  checkFound(entries.filter(({ kind }) => kind === "command").length === values.size);
  const rows = entries.map((entry) => {
    const row: SqlBinding[] = [];
    const parts = values.get(entry.index);
    if (parts === undefined) bindEntry(entry, bodyOf(entry), row);
    else {
      const body = trim(entry.data, parts);
      checkFound(body !== null);
      bindEntry({ ...entry, data: { ...withoutFingerprint(entry.data), ...body } }, body.bytes, row);
    }
    return row;
  });
  return { ...ENTRIES, rows };
}

function checkFound(isFound: boolean): asserts isFound {
  invariant(isFound, "a key's value is in its entry", () => "a backup has not found one");
}

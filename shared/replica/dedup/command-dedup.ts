import type { LogEntry, Origin } from "../../storage/entry.ts";
import { CALL_MARK, CHANGE_SCHEMA, callOf, RESTORED_MARK } from "../../storage/entry.ts";
import { damaged } from "../../storage/entry-row.ts";
import { checksumsAreKept } from "../../storage/meta.ts";
import type { DurableStorage } from "../../storage/port.ts";
import type { TableRows, TableToRead } from "../../storage/table-rows.ts";
import type { DedupRow } from "./applied-calls.ts";
import { AppliedCalls } from "./applied-calls.ts";
import { TableChecksum } from "./table-checksum.ts";

/**
 * `sessions_sum` holds one checksum over all rows of `sessions`. Unlike a checksum in each row, it also detects a missing
 * row.
 */
const TABLES = `
  CREATE TABLE IF NOT EXISTS sessions (
    node TEXT PRIMARY KEY, boot INTEGER NOT NULL, applied TEXT NOT NULL) WITHOUT ROWID;
  CREATE TABLE IF NOT EXISTS sessions_sum (id INTEGER PRIMARY KEY CHECK (id = 1), checksum INTEGER NOT NULL);
`;
/** Describes how a snapshot reads the tables `sessions` and `sessions_sum`. */
export const SESSION_TABLES: readonly TableToRead[] = [
  { table: "sessions", columns: ["node", "boot", "applied"], first: "", together: 16 },
  { table: "sessions_sum", columns: ["id", "checksum"], first: 0, together: 1 },
];
const READ = "SELECT node, boot, applied FROM sessions ORDER BY node";
const READ_ONE = "SELECT node, boot, applied FROM sessions WHERE node = ?";
const WRITE = `
  INSERT INTO sessions (node, boot, applied) VALUES (?, ?, ?)
  ON CONFLICT (node) DO UPDATE SET boot = excluded.boot, applied = excluded.applied`;
const DELETE = "DELETE FROM sessions WHERE node = ?";
const READ_SUM = "SELECT checksum FROM sessions_sum WHERE id = 1";
const WRITE_SUM = "INSERT OR REPLACE INTO sessions_sum (id, checksum) VALUES (1, ?)";

/**
 * Records which commands have been applied, by origin, so that a retried or duplicated command takes effect once
 * (thesis 6.3). It is part of the replicated state: every node decides alike, and it is written in the same transaction
 * as the applied index.
 *
 * Only each node's newest boot counts. Commands of older boots are dropped. They can only be late duplicates: the
 * process that accepted them has ended, and it is no longer known whether they were applied.
 */
export class CommandDedup {
  readonly calls: AppliedCalls;
  readonly #checksum = new TableChecksum();
  readonly #storage: DurableStorage;
  readonly #byNode = new Map<string, AppliedCommands>();
  readonly #changed = new Set<string>();

  private constructor(storage: DurableStorage, keptResultBytes: number | undefined) {
    this.calls = new AppliedCalls(keptResultBytes, (name) => this.#readCalls(name));
    this.#storage = storage;
  }

  /**
   * Loads the stored state, or the dump `earlier` if it is given. Throws `storage-damaged` if the stored rows fail
   * their checksum.
   */
  static open(
    storage: DurableStorage,
    earlier: SessionsDump | null = null,
    keptResultBytes?: number,
  ): CommandDedup {
    const dedup = new CommandDedup(storage, keptResultBytes);
    const stored: (readonly [string, AppliedCommands])[] = [];
    const ofCalls: DedupRow[] = [];
    for (const row of readRows(storage, dedup.#checksum)) {
      if (row.node.startsWith(CALL_MARK)) ofCalls.push(row);
      else stored.push([row.node, { boot: row.boot, applied: JSON.parse(row.applied) as SequenceRange[] }]);
    }
    dedup.calls.load(ofCalls);
    // The rows of nodes enter the checksum again with each write, from `#byNode`.
    for (const [node] of stored) dedup.#checksum.delete(node);
    for (const [node, session] of earlier ?? stored) dedup.#byNode.set(node, session);
    return dedup;
  }

  /** Reads a stored row of calls. Throws `storage-damaged` if the row is missing or fails its checksum. */
  #readCalls(name: string): string {
    const [row] = this.#storage.sql.exec<DedupRow>(READ_ONE, name).toArray();
    if (row !== undefined && this.#checksum.covers(row)) return row.applied;
    throw damaged("sessions", `node=${name}`, "it is missing, or does not match its checksum");
  }

  /**
   * Keeps only what a restored cluster needs, in the caller's transaction: the ids of the calls that have not expired at log
   * time `time`. Their results are erased, because they refer to terms, indexes and sessions of the old cluster.
   */
  beginNewCluster(time: number): void {
    const { sql } = this.#storage;
    sql.exec("DELETE FROM sessions WHERE substr(node, 1, 1) <> ?", CALL_MARK);
    for (const node of this.#byNode.keys()) this.#checksum.delete(node);
    this.#byNode.clear();
    this.calls.eraseResults();
    this.#write(this.calls.takeChanges(time, Number.POSITIVE_INFINITY));
  }

  /** Copies for a backup what `beginNewCluster` would keep. Results are omitted, because they may quote deleted values. */
  copyIds(): Iterable<TableRows> {
    return withChecksum(this.calls.copyIds());
  }

  /** Returns why this command must be skipped, or null if it must be applied. */
  skips({ index, data: { origin, time, schema } }: LogEntry): "repeated" | "expired" | null {
    const call = callOf(origin);
    // Never skip a state change of a `defineObject` object as a duplicate: the leader has already checked for duplicates,
    // and has computed later changes on top of this one. An expired call is the exception. Its entry holds no change, and is
    // skipped below.
    if (schema === CHANGE_SCHEMA && time <= (call?.until ?? time)) return null;
    if (call === null) return origin !== null && this.has(origin) ? "repeated" : null;
    if (time > call.until) return "expired";
    return (this.calls.indexOf(call.id) ?? index) < index ? "repeated" : null;
  }

  /** Records an applied command, so that its duplicates are skipped. For `now`, see `AppliedCalls.add`. */
  record(entry: LogEntry, result: unknown, now?: number): void {
    const { origin } = entry.data;
    const call = callOf(origin);
    if (call !== null) this.calls.add(call, entry, result, now);
    else if (origin !== null && origin.node[0] !== RESTORED_MARK) this.add(origin);
  }

  /** Whether the command with this node, boot and sequence number was applied. Also true if the command is too old to tell. */
  has(origin: Pick<Origin, "node" | "boot" | "sequence">): boolean {
    const session = this.#byNode.get(origin.node);
    if (!session || session.boot < origin.boot) return false;
    if (session.boot > origin.boot) return true;
    const { applied } = session;
    // Search from the end: a new command's sequence number is nearly always above all ranges.
    for (let at = applied.length - 1; at >= 0; at--) {
      const [first, last] = applied[at] as SequenceRange;
      if (origin.sequence > last) return false;
      if (origin.sequence >= first) return true;
    }
    return false;
  }

  /**
   * Records a command as applied. The sender no longer retries sequence numbers below `origin.floor`, so all of those are
   * marked as done too. That closes the gaps left by abandoned commands, and keeps the record small.
   */
  add(origin: Origin): void {
    let session = this.#byNode.get(origin.node);
    if (session !== undefined && session.boot > origin.boot) return;
    if (!session || session.boot < origin.boot) {
      session = { boot: origin.boot, applied: [] };
      this.#byNode.set(origin.node, session);
    }
    addToRanges(session.applied, origin.sequence);
    forgetBelow(session.applied, origin.floor);
    this.#changed.add(origin.node);
  }

  /** Writes the changed rows, inside the node's transaction. For the arguments see `AppliedCalls.takeChanges`. */
  flush(replayTime = 0, now = 0): void {
    const ofCalls = this.calls.takeChanges(replayTime, now);
    if (this.#changed.size > 0 || ofCalls.size > 0) this.#write(ofCalls);
  }

  #write(ofCalls: ReadonlyMap<string, DedupRow | null>): void {
    const { sql } = this.#storage;
    for (const [name, row] of ofCalls) {
      if (row === null) {
        sql.exec(DELETE, name);
        this.#checksum.delete(name);
      } else {
        sql.exec(WRITE, row.node, row.boot, row.applied);
        this.#checksum.set(row);
      }
    }
    for (const [node, session] of this.#byNode) {
      const row = { node, boot: session.boot, applied: JSON.stringify(session.applied) };
      this.#checksum.set(row);
      if (this.#changed.has(node)) sql.exec(WRITE, row.node, row.boot, row.applied);
    }
    sql.exec(WRITE_SUM, this.#checksum.value);
    this.#changed.clear();
  }

  /** Returns the applied commands of all nodes, sorted by node. Later commands mutate the result, so copy it to keep it. */
  dump(): SessionsDump {
    return [...this.#byNode].sort(([a], [b]) => (a < b ? -1 : 1)).map(([node, session]) => [node, session]);
  }
}

function* withChecksum(rows: Iterable<DedupRow>): Generator<TableRows, void> {
  const [sessions, sum] = SESSION_TABLES as [TableToRead, TableToRead];
  const checksum = new TableChecksum();
  let page: TableRows["rows"][number][] = [];
  for (const row of rows) {
    checksum.set(row);
    if (page.push([row.node, row.boot, row.applied]) < sessions.together) continue;
    yield { ...sessions, rows: page };
    page = [];
  }
  yield { ...sessions, rows: page };
  yield { ...sum, rows: [[1, checksum.value]] };
}

/**
 * Reads and verifies all rows, and adds them to the empty `checksum`. Creates missing tables. Stores the checksum if the last
 * writer was a release without checksums.
 */
function readRows(storage: DurableStorage, checksum: TableChecksum): DedupRow[] {
  const { sql } = storage;
  sql.exec(TABLES);
  const rows = sql.exec<DedupRow>(READ).toArray();
  const [stored] = sql.exec<{ checksum: number }>(READ_SUM).toArray();
  for (const row of rows) checksum.set(row);
  const sum = checksum.value;
  if (!checksumsAreKept(sql)) sql.exec(WRITE_SUM, sum);
  else if (sum !== (stored?.checksum ?? new TableChecksum().value)) {
    throw damaged("sessions", "all rows", "they do not match their checksum in table sessions_sum");
  }
  return rows;
}

/** The applied commands of each node. Serializable as JSON. */
export type SessionsDump = readonly (readonly [node: string, session: AppliedCommands])[];

/** An inclusive range of applied sequence numbers. */
type SequenceRange = [first: number, last: number];

interface AppliedCommands {
  readonly boot: number;
  /**
   * The applied sequence numbers, as sorted, non-adjacent ranges. [[0, 7], [9, 12]] means that command 8 is still missing.
   * The list stays short, because gaps occur only among commands in flight.
   */
  readonly applied: SequenceRange[];
}

function addToRanges(ranges: SequenceRange[], sequence: number): void {
  let position = ranges.length;
  while (position > 0 && (ranges[position - 1] as SequenceRange)[0] > sequence) position--;
  const before = ranges[position - 1];
  const after = ranges[position];
  if (before && before[1] >= sequence) return;
  const joinsBefore = before !== undefined && before[1] + 1 === sequence;
  const joinsAfter = after !== undefined && after[0] - 1 === sequence;
  if (joinsBefore && joinsAfter) {
    before[1] = after[1];
    ranges.splice(position, 1);
  } else if (joinsBefore) {
    before[1] = sequence;
  } else if (joinsAfter) {
    after[0] = sequence;
  } else {
    ranges.splice(position, 0, [sequence, sequence]);
  }
}

/** Marks everything below `floor` as done, whether it was applied or given up. */
function forgetBelow(ranges: SequenceRange[], floor: number): void {
  if (floor <= 0) return;
  const lowest = ranges[0];
  const isMarked = lowest !== undefined && lowest[0] === 0 && lowest[1] >= floor - 1;
  if (isMarked) return;
  // Merge the range [0, floor - 1] with all ranges that overlap or touch it.
  let last = floor - 1;
  let merged = 0;
  while (merged < ranges.length && (ranges[merged] as SequenceRange)[0] <= last + 1) {
    last = Math.max(last, (ranges[merged] as SequenceRange)[1]);
    merged++;
  }
  ranges.splice(0, merged, [0, last]);
}

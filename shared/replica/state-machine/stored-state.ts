import { messageOf, RaftLiteError } from "../../errors.ts";
import type { LogIndex, Term } from "../../raft/types.ts";
import { crc32c } from "../../storage/crc32c.ts";
import type { LogEntry } from "../../storage/entry.ts";
import { damaged, readable, rowChecksum } from "../../storage/entry-row.ts";
import type { NeededEntries } from "../../storage/log-sweep.ts";
import type { DurableStorage, SqlStorage } from "../../storage/port.ts";
import { isTransientSqlError, storageUnavailable } from "../../storage/sql-failure.ts";
import type { TableRows, TableToRead } from "../../storage/table-rows.ts";
import { readTable } from "../../storage/table-rows.ts";
import { joinBytes } from "../../util/join-bytes.ts";
import type { CommandDedup, SessionsDump } from "../dedup/command-dedup.ts";
import type { AppliedPoint, CurrentState, MachineKind } from "./kind.ts";
import { kindOf } from "./kind.ts";
import type { Persistence } from "./persistence.ts";
import { findNone } from "./persistence.ts";
import type { StateCopy, StateMachine } from "./state-machine.ts";

/** `raft_state` describes the snapshot whose bytes are in `raft_state_chunks`. The chunks are valid only with that description. */
const TABLES = `
  CREATE TABLE IF NOT EXISTS raft_state (
    id INTEGER PRIMARY KEY CHECK (id = 1), description TEXT NOT NULL, checksum INTEGER NOT NULL);
  CREATE TABLE IF NOT EXISTS raft_state_chunks (
    position INTEGER PRIMARY KEY, bytes BLOB NOT NULL, checksum INTEGER NOT NULL);
`;
const STATE_TABLES: readonly TableToRead[] = [
  { table: "raft_state", columns: ["id", "description", "checksum"], first: 0, together: 1 },
  { table: "raft_state_chunks", columns: ["position", "bytes", "checksum"], first: -1, together: 1 },
];
const READ_CHUNK = "SELECT bytes, checksum FROM raft_state_chunks WHERE position = ?";
const WRITE_CHUNK = "INSERT INTO raft_state_chunks (position, bytes, checksum) VALUES (?, ?, ?)";
const SET_CHECKSUM = "UPDATE raft_state_chunks SET checksum = ? WHERE position = ?";
const WRITE_DESCRIPTION = "INSERT OR REPLACE INTO raft_state (id, description, checksum) VALUES (1, ?, ?)";

const CHUNK_BYTES = 512 << 10;

/**
 * A new snapshot is stored once the entries since the last snapshot reach both the size of the state and this minimum. So
 * the cost of snapshots stays proportional to that of the entries, and a restart replays few entries.
 */
const DEFAULT_AFTER_BYTES = 256 << 10;
/** The fixed cost of an entry, added to its size, because a short entry takes nearly as long to apply as a longer one. */
const ENTRY_WEIGHT_BYTES = 64;
/**
 * A `defineObject` state is also snapshotted when the work of replaying its changes (work.ts) exceeds these multiples of the
 * state's size and of `afterBytes`. Entry sizes alone would miss that cost, because a small entry may rebuild a long list.
 * With this limit, a restart takes only a few times as long as reading the state.
 */
const WORK_PER_STATE_BYTE = 4;
const WORK_PER_LEAST_BYTE = 16;
/**
 * With `snapshotAfterEntries`, a snapshot still waits for this many entries per chunk. Replacing a chunk writes two rows, as
 * does each entry, so the chunks add less than 2% to a Durable Object's billed rows.
 */
const MIN_ENTRIES_PER_CHUNK = 64;

/** When a snapshot is due (NodeOptions). */
export interface SnapshotLimits {
  readonly snapshotAfterBytes?: number | undefined;
  readonly snapshotAfterEntries?: number | undefined;
}

interface Description {
  /** The last entry that the state contains; 0: nothing is stored. */
  readonly index: LogIndex;
  readonly term: Term;
  readonly bytes: number;
  /** The deduplication state as of `index`. With a newer one, the commands after `index` would be skipped as duplicates. */
  readonly sessions: SessionsDump;
  /** The timestamp of the entry at `index`. Absent in earlier releases. */
  readonly time?: number;
  /** The entry at `index` was a deletion, so the state is that of a new state machine and has no chunks. */
  readonly isInitial?: true;
}

interface TakenState {
  readonly index: LogIndex;
  readonly time: number;
  readonly bytes: Uint8Array;
  /** A Description as JSON. */
  readonly description: string;
}

const NOTHING: Description = { index: 0, term: 0, bytes: 0, sessions: [] };

type DescriptionRow = { description: string; checksum: number };
type ChunkRow = { bytes: ArrayBuffer; checksum: number };

/**
 * The stored snapshot of a volatile state machine at one log index. A restart applies only the entries after that index. The
 * state is serialized part by part, with the node's other work in between, and then written in one transaction.
 */
export class StoredState implements Persistence {
  /** Describes the state that was in storage at startup. */
  readonly found: Description;
  readonly #storage: DurableStorage;
  readonly #sql: SqlStorage;
  readonly #stateMachine: StateMachine;
  readonly #kind: MachineKind;
  readonly #cannotStore: (reason: string) => void;
  readonly #afterBytes: number;
  readonly #afterEntries: number;
  #index: LogIndex;
  /** The timestamps of the entry at `#index` and of the last applied entry. */
  #time: number;
  #appliedTime = 0;
  /** The size of the latest snapshot. */
  #bytes: number;
  /**
   * The bytes of the entries applied since the latest snapshot, plus `ENTRY_WEIGHT_BYTES` for each. Decides when the next
   * snapshot is due.
   */
  #bytesSinceSnapshot = 0;
  /** The number of those entries. */
  #entriesSinceSnapshot = 0;
  /** `HandlerCosts.replayWork` at the latest snapshot. */
  #takenWork: number;
  #isStorable = true;
  /** The remaining parts of the snapshot in progress. */
  #parts: Iterator<Uint8Array> | null = null;
  #takenParts: Uint8Array[] = [];
  /** A complete snapshot that has not been written yet. */
  #taken: TakenState | null = null;

  /**
   * `cannotStore` is called if the state contains a value that cannot be stored. Storing is not retried then. Throws
   * `storage-damaged` if the stored description fails its checksum.
   */
  constructor(
    storage: DurableStorage,
    stateMachine: StateMachine,
    cannotStore: (reason: string) => void,
    limits: SnapshotLimits = {},
  ) {
    this.#storage = storage;
    this.#sql = storage.sql;
    this.#stateMachine = stateMachine;
    this.#kind = kindOf(stateMachine);
    this.#cannotStore = cannotStore;
    this.#afterBytes = limits.snapshotAfterBytes ?? DEFAULT_AFTER_BYTES;
    this.#afterEntries = limits.snapshotAfterEntries ?? Number.POSITIVE_INFINITY;
    storage.transactionSync(() => this.#sql.exec(TABLES));
    this.found = readDescription(this.#sql) ?? NOTHING;
    this.#index = this.found.index;
    this.#time = this.found.time ?? 0;
    this.#bytes = this.found.bytes;
    this.#takenWork = this.#replayWork;
  }

  get #replayWork(): number {
    return this.#kind.costs?.replayWork ?? 0;
  }

  /** Loads the stored state into the state machine. Throws `state-not-restored` if the state machine cannot read it. */
  restore(): void {
    const { index, isInitial } = this.found;
    // The snapshot of a deleted group has no bytes to restore, so erase the state instead. If the snapshot has just come
    // from another node, the state machine still holds its earlier state in memory.
    if (isInitial) this.#stateMachine.erase?.(this.#storage, index);
    if (index === 0 || isInitial) return;
    try {
      this.#stateMachine.restore?.(this.#readChunks());
    } catch (cause) {
      if (cause instanceof RaftLiteError) throw cause;
      if (isTransientSqlError(cause)) throw storageUnavailable(cause);
      const message = `The state machine cannot read the state stored at Raft index ${index}: ${messageOf(cause)}`;
      throw new RaftLiteError("state-not-restored", message, { cause });
    }
  }

  *#readChunks(): Generator<Uint8Array, void> {
    const { index, bytes } = this.found;
    for (let position = 0; position * CHUNK_BYTES < bytes; position++) {
      const row = `position=${position}`;
      const [chunk] = readable("raft_state_chunks", row, () =>
        this.#sql.exec<ChunkRow>(READ_CHUNK, position).toArray(),
      );
      if (chunk === undefined) throw damaged("raft_state_chunks", row, "the row is missing");
      const content = new Uint8Array(chunk.bytes);
      if (chunkChecksum(index, position, content) !== chunk.checksum) {
        throw damaged("raft_state_chunks", row, "its bytes do not match their checksum");
      }
      yield content;
    }
  }

  neededEntries(): Generator<void, NeededEntries> {
    return findNone();
  }

  /** A copy of the stored state for another node. */
  copy(): StateCopy {
    return {
      tables: STATE_TABLES.map(({ table }) => table),
      early: [],
      // Read all rows at once, because the next snapshot overwrites them.
      late: () => STATE_TABLES.flatMap((table) => [...readTable(this.#sql, table)]),
      contains: () => this.#index,
      end: () => {},
    };
  }

  /**
   * Moves the stored snapshot to log index `index`, where a cluster that is restored from a backup begins. The chunks'
   * checksums cover the index, so they are rewritten too.
   */
  beginNewCluster(index: LogIndex): void {
    if (this.found.index === 0) return;
    let position = 0;
    for (const chunk of this.#readChunks()) {
      this.#sql.exec(SET_CHECKSUM, chunkChecksum(index, position, chunk), position);
      position++;
    }
    const description = JSON.stringify({ ...this.found, index, sessions: [] } satisfies Description);
    this.#sql.exec(WRITE_DESCRIPTION, description, rowChecksum(description));
  }

  /** The last entry that the stored state contains; 0: none is stored. */
  get index(): LogIndex {
    return this.#index;
  }

  get time(): number {
    return this.#time;
  }

  /** Takes an empty snapshot after a deletion, which must be the last applied entry. */
  takeInitial(index: LogIndex, term: Term, dedup: CommandDedup): void {
    this.#take(new Uint8Array(0), { index, term, sessions: dedup.dump(), isInitial: true });
    this.#isStorable = true;
  }

  #take(bytes: Uint8Array, about: Omit<Description, "bytes" | "time">): void {
    const time = this.#appliedTime;
    const description = JSON.stringify({ ...about, bytes: bytes.length, time } satisfies Description);
    this.#taken = { index: about.index, time, bytes, description };
    this.#bytes = bytes.length;
    this.#bytesSinceSnapshot = 0;
    this.#entriesSinceSnapshot = 0;
    this.#takenWork = this.#replayWork;
  }

  recordApplied({ data }: LogEntry): void {
    this.#appliedTime = data.time;
    this.#bytesSinceSnapshot += data.bytes.length + ENTRY_WEIGHT_BYTES;
    this.#entriesSinceSnapshot++;
  }

  get hasLongReplay(): boolean {
    const limit = Math.max(this.#afterEntries, (MIN_ENTRIES_PER_CHUNK * this.#bytes) / CHUNK_BYTES);
    return this.#entriesSinceSnapshot >= limit && this.#isStorable && this.#kind.snapshotNeed !== "held";
  }

  /** Makes a snapshot due if any entry was applied since the last snapshot. */
  request(): void {
    if (this.#bytesSinceSnapshot > 0) this.#bytesSinceSnapshot = Number.POSITIVE_INFINITY;
  }

  /** Whether a snapshot is due or in progress. No entry may be applied until it is complete. */
  get isDue(): boolean {
    if (this.#parts !== null) return true;
    const need = this.#kind.snapshotNeed ?? "usual";
    // Try again even if an earlier snapshot failed. "due" means that a legacy state, which may have held unstorable values,
    // was just converted to a `defineObject` state.
    if (need === "due" && this.#stateMachine.snapshot && this.#stateMachine.restore) this.#isStorable = true;
    if (!this.#isStorable || need === "held") return false;
    if (need === "due" || this.#bytesSinceSnapshot >= Math.max(this.#afterBytes, this.#bytes)) return true;
    const maxWork = Math.max(WORK_PER_LEAST_BYTE * this.#afterBytes, WORK_PER_STATE_BYTE * this.#bytes);
    return this.#replayWork - this.#takenWork > maxWork;
  }

  /** Serializes the next part of the state, which reflects the log up to `index`. */
  takePart(index: LogIndex, term: Term, dedup: CommandDedup): void {
    try {
      this.#parts ??= (this.#stateMachine.snapshot?.() ?? [])[Symbol.iterator]();
      const next = this.#parts.next();
      if (next.done !== true) {
        this.#takenParts.push(next.value);
        return;
      }
      this.#take(joinBytes(this.#takenParts), { index, term, sessions: dedup.dump() });
    } catch (error) {
      this.#isStorable = false;
      this.#cannotStore(messageOf(error));
    }
    this.#parts = null;
    this.#takenParts = [];
  }

  /** Serializes the rest of the state at once, if any entry was applied since the last snapshot. Drops it if it exceeds `maxBytes`. */
  takeWhole(index: LogIndex, term: Term, dedup: CommandDedup, maxBytes: number): void {
    this.request();
    while (this.isDue) this.takePart(index, term, dedup);
    if (this.#bytes > maxBytes) this.#taken = null;
  }

  /** Whether a complete snapshot is waiting to be written. */
  get isTaken(): boolean {
    return this.#taken !== null;
  }

  /** Writes the state that was taken last, if it is not written yet. Inside the node's transaction. */
  flush(): void {
    if (this.#taken === null) return;
    const { index, time, bytes, description } = this.#taken;
    this.#sql.exec("DELETE FROM raft_state_chunks");
    for (let position = 0; position * CHUNK_BYTES < bytes.length; position++) {
      const chunk = bytes.subarray(position * CHUNK_BYTES, (position + 1) * CHUNK_BYTES);
      this.#sql.exec(WRITE_CHUNK, position, chunk, chunkChecksum(index, position, chunk));
    }
    this.#sql.exec(WRITE_DESCRIPTION, description, rowChecksum(description));
    this.#index = index;
    this.#time = time;
    this.#taken = null;
  }
}

/** Returns the rows that storing this snapshot would write. `parts` is null for the initial state. */
export function snapshotAsState(parts: Iterable<Uint8Array> | null, about: AppliedPoint): CurrentState {
  const [described, chunks] = STATE_TABLES as [TableToRead, TableToRead];
  function* rows(): Generator<TableRows, void> {
    let bytes = 0;
    for (const chunk of chunksOf(parts ?? [])) {
      const position = bytes / CHUNK_BYTES;
      yield { ...chunks, rows: [[position, chunk, chunkChecksum(about.index, position, chunk)]] };
      bytes += chunk.length;
    }
    const isInitial = parts === null && { isInitial: true as const };
    const description = JSON.stringify({ ...about, bytes, sessions: [], ...isInitial } satisfies Description);
    yield { ...described, rows: [[1, description, rowChecksum(description)]] };
  }
  const tables = STATE_TABLES.map(({ table }) => table);
  return { tables, rows: rows(), takeValuesUpTo: () => new Map(), end() {} };
}

function* chunksOf(parts: Iterable<Uint8Array>): Generator<Uint8Array, void> {
  let rest: Uint8Array = new Uint8Array(0);
  for (const part of parts) {
    rest = joinBytes([rest, part]);
    for (; rest.length >= CHUNK_BYTES; rest = rest.subarray(CHUNK_BYTES)) yield rest.subarray(0, CHUNK_BYTES);
  }
  if (rest.length > 0) yield rest;
}

function readDescription(sql: SqlStorage): Description | null {
  const [row] = readable("raft_state", "id=1", () =>
    sql.exec<DescriptionRow>("SELECT description, checksum FROM raft_state").toArray(),
  );
  if (row === undefined) {
    if (sql.exec("SELECT position FROM raft_state_chunks LIMIT 1").toArray().length === 0) return null;
    throw damaged("raft_state", "id=1", "the row is missing");
  }
  if (rowChecksum(row.description) !== row.checksum) {
    throw damaged("raft_state", "id=1", "the description does not match its checksum");
  }
  return JSON.parse(row.description) as Description;
}

/** The checksum covers the log index too, so that a chunk of an earlier snapshot is detected. */
function chunkChecksum(index: LogIndex, position: number, bytes: Uint8Array): number {
  return crc32c(bytes, rowChecksum(index, position));
}

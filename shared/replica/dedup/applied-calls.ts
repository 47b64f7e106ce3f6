import { MIN_KEPT_MS } from "../../protocol/idempotency-key.ts";
import { hashText } from "../../raft/encoding.ts";
import type { LogIndex } from "../../raft/types.ts";
import type { IdempotencyKey, LogEntry } from "../../storage/entry.ts";
import { CALL_MARK, CHANGE_SCHEMA, SEED_MARK } from "../../storage/entry.ts";
import { DEFAULT_KEPT_RESULT_BYTES, MAX_CALL_MS } from "../defaults.ts";
import type { FirstOutcome } from "./call-results.ts";
import { outcomeFromText, outcomeToText } from "./call-results.ts";
import { NO_FINGERPRINT } from "./fingerprint.ts";
import { HashCounts } from "./hash-counts.ts";
import { LargeResults, MAX_STORED_BYTES } from "./large-results.ts";

/**
 * Records the ids of applied calls, so that a call takes effect once even if it is retried at several members. An id is
 * needed only until the log's time passes the call's `until`, because a later entry of that call does nothing. So the moment
 * at which a node forgets an id does not affect what the node applies.
 *
 * A leader's wrong clock can move the log's time ahead while the caller still waits. So a node also keeps each id for the
 * call's lifetime, measured by its own monotonic clock.
 *
 * The ids are stored in the table `sessions` (command-dedup.ts), so snapshots include them. A flush packs the new ids into
 * rows, together with their results. A row is written once more, without its large results, when newer ones have displaced
 * them (large-results.ts).
 *
 * A quiesced node may drop the stored calls from memory. It keeps a hash of each id, and reloads a row when an id matches. So
 * does a busy node, which would otherwise spend much of its time in a huge Map and in the garbage collector.
 */

/**
 * A row of the table `sessions`. In a row of idempotency keys, the column `boot` holds the latest expiry time (`until`) of
 * those calls.
 */
export type DedupRow = { node: string; boot: number; applied: string };

/**
 * One call in a stored row. `mark` is the call's fingerprint, negated. Releases up to 0.12 store the positive expiry time there,
 * and never read it. Release 0.3 neither writes nor reads `outcome`.
 */
type StoredCall = [id: string, index: LogIndex, mark: number, outcome?: string];

/**
 * Matches the id of a remote call to an object (`idempotencyKeyFor`), and captures the client's key without the method's hash.
 */
const METHOD_CALL = /^([0-9a-f]{16,32}-\d+)-[0-9a-z]+$/;

/** The length of a `StoredCall` that has no outcome. */
const WITHOUT_OUTCOME = 3;

/** Calls that are stored in one row, and forgotten together. */
interface CallRow {
  readonly name: string;
  /** Without their large outcomes. Empty while the row is dropped from memory. */
  calls: StoredCall[];
  /** The latest expiry time (`until`) among the calls in this row. */
  until: number;
  /** The row is kept at least until this time on the monotonic clock. */
  keptUntil: number;
  /** Whether any of its calls may have a large result. */
  hasLarge: boolean;
  /** Whether the row is in storage. `changed`: it was modified after it was stored, and must be written again. */
  state: "new" | "stored" | "changed";
}

/** The rows that take new calls until the next flush. */
interface OpenRows {
  any?: CallRow;
  /** Takes all calls with large results, so that removing the results of one flush writes only one row. */
  large?: CallRow;
}

/** The row in which releases 0.3 to 0.5 keep results, as pairs of id and outcome. It is only read, and then deleted. */
const RESULTS_ROW = `${CALL_MARK}results`;
/**
 * The maximum length, in characters, of an outcome that is kept as long as its idempotency key. The outcome of a put has
 * about 100 characters.
 */
const MAX_SMALL_OUTCOME = 256;
const MAX_CALLS_IN_ROW = 128;
/**
 * Calls with large results fill a row up to this number, which leaves room for all the results that a flush can store. Such a
 * row has less than 1 MB, although escaping may double its results. A Durable Object allows 2 MB.
 */
const MAX_CALLS_IN_LARGE_ROW = MAX_CALLS_IN_ROW + MAX_STORED_BYTES / MAX_SMALL_OUTCOME;

/** A quiesced node drops stored idempotency keys from memory only if it holds more than this many. */
const MAX_QUIESCED_CALLS = 128;
/**
 * Once a node holds more idempotency keys than this, it drops each row from memory when it stores it, until none of those
 * rows is left.
 */
const MAX_BUSY_CALLS = 16_384;
/** Loading drops rows in steps of this many, so that a restart never holds all calls in memory. */
const ROWS_PER_DROP = 128;

export class AppliedCalls {
  readonly #calls = new Map<string, StoredCall>();
  /** The clients' keys of the remote calls to an object in `#calls`. */
  readonly #methodKeys = new Set<string>();
  /** The fingerprints of an object's calls in `#calls`. They are not stored, because they would confirm a guessed argument. */
  readonly #unstored = new Map<string, number>();
  /** The rows, keyed by row name. */
  readonly #rows = new Map<string, CallRow>();
  /** For each row that was dropped from memory: the hashes of its idempotency keys, keyed by row name. */
  readonly #dropped = new Map<string, Int32Array>();
  #droppedCount = 0;
  /** The same hashes, for a busy node. A quiesced one searches `#dropped` instead, which needs less memory. */
  #droppedHashes: HashCounts | null = null;
  readonly #readRow: (name: string) => string;
  /**
   * The rows to which new calls are added. A row is deleted only when all of its calls have expired. So calls that expire
   * far in the future go to a separate row, where they do not keep the other ids alive.
   */
  #open: { near?: OpenRows; far?: OpenRows } = {};
  readonly #largeResults: LargeResults;
  readonly #maxResultBytes: number;
  /** The index of the newest call whose large result was loaded from storage. */
  #newestLoaded: LogIndex = 0;

  /** `readRow` returns the column `applied` of a stored row. It is used only to reload rows after `dropStored`. */
  constructor(maxResultBytes = DEFAULT_KEPT_RESULT_BYTES, readRow: (name: string) => string = () => "[]") {
    this.#readRow = readRow;
    this.#maxResultBytes = maxResultBytes;
    this.#largeResults = new LargeResults(maxResultBytes, (name) =>
      largeResultsIn(name, JSON.parse(readRow(name))),
    );
  }

  /** Loads all stored rows whose names begin with `CALL_MARK`. */
  load(rows: readonly DedupRow[]): void {
    const large: { id: string; text: string; row: string }[] = [];
    const hasResultsRow = rows.some(({ node }) => node === RESULTS_ROW);
    for (const { node: name, boot: until, applied } of rows) {
      const items: unknown[] = JSON.parse(applied);
      const results = largeResultsIn(name, items);
      for (const [id, text] of results) large.push({ id, text, row: name });
      if (results.length > 0 || name === RESULTS_ROW) this.#largeResults.loadRow(name);
      if (name === RESULTS_ROW) continue;
      const calls = this.#remember(items as StoredCall[]);
      const hasLarge = hasResultsRow || results.length > 0;
      this.#rows.set(name, {
        name,
        calls,
        until,
        keptUntil: Number.NEGATIVE_INFINITY,
        hasLarge,
        state: "stored",
      });
      if (this.#calls.size > MAX_BUSY_CALLS && this.#rows.size % ROWS_PER_DROP === 0) this.#dropIfBusy();
    }
    // `RESULTS_ROW` can hold results of forgotten calls. After a rollback, its results can be older or newer than the others.
    const known = large.filter(({ id }) => this.#findOrReload(id) !== undefined);
    known.sort((a, b) => this.indexOf(a.id)! - this.indexOf(b.id)!);
    for (const { id, text, row } of known) {
      this.#largeResults.add(id, text, row, "stored");
      this.#newestLoaded = this.indexOf(id)!;
    }
  }

  /** Makes the calls of a stored row known, and removes their large outcomes from them. */
  #remember(calls: StoredCall[]): StoredCall[] {
    for (const call of calls) {
      if (hasLargeOutcome(call)) call.length = WITHOUT_OUTCOME;
      this.#keep(call);
    }
    return calls;
  }

  #keep(call: StoredCall): void {
    this.#calls.set(call[0], call);
    const key = METHOD_CALL.exec(call[0])?.[1];
    if (key !== undefined) this.#methodKeys.add(key);
  }

  #drop(id: string): void {
    this.#calls.delete(id);
    if (this.#unstored.size > 0) this.#unstored.delete(id);
    if (this.#methodKeys.size > 0) this.#methodKeys.delete(keyOf(id));
  }

  /** Keeps the loaded ids for `MIN_KEPT_MS` from `now`, because it is not known how long ago they were applied. */
  keepLoaded(now: number): void {
    for (const row of this.#rows.values()) row.keptUntil = now + MIN_KEPT_MS;
  }

  /** The number of ids that are kept. */
  get size(): number {
    return this.#calls.size + this.#droppedCount;
  }

  /** Frees the memory of calls and results that are already in storage. */
  dropStored(): void {
    this.#largeResults.dropStored();
    this.#droppedHashes = null;
    if (this.#calls.size > MAX_QUIESCED_CALLS) for (const row of this.#rows.values()) this.#dropRow(row);
  }

  #dropRow(row: CallRow): void {
    if (row.state !== "stored" || row.calls.length === 0) return;
    const hashes = new Int32Array(row.calls.map(([id]) => hashOf(id)));
    if (this.#droppedHashes?.hasRoomFor(hashes) === false) return;
    this.#droppedHashes?.addAll(hashes);
    this.#dropped.set(row.name, hashes);
    this.#droppedCount += hashes.length;
    for (const [id] of row.calls) this.#drop(id);
    row.calls = [];
  }

  #dropIfBusy(): void {
    // An object's fingerprints are only in memory.
    const isBusy = this.#calls.size > MAX_BUSY_CALLS && this.#unstored.size === 0;
    if (this.#dropped.size === 0 && !isBusy) this.#droppedHashes = null;
    else if (isBusy && this.#droppedHashes === null) {
      this.#droppedHashes = new HashCounts();
      for (const hashes of this.#dropped.values()) this.#droppedHashes.addAll(hashes);
    }
    if (this.#droppedHashes === null || this.#unstored.size > 0) return;
    // Forgetting a dropped row with large results would take a search of all large results.
    for (const row of this.#rows.values()) if (!row.hasLarge) this.#dropRow(row);
  }

  #forgetHashes(name: string): void {
    const hashes = this.#dropped.get(name);
    if (hashes === undefined) return;
    this.#droppedHashes?.deleteAll(hashes);
    this.#droppedCount -= hashes.length;
    this.#dropped.delete(name);
  }

  #restore(name: string): void {
    this.#rows.get(name)!.calls = this.#remember(JSON.parse(this.#readRow(name)));
    this.#forgetHashes(name);
  }

  /** Looks a call up. First reloads each dropped row that has the id's hash. */
  #findOrReload(id: string): StoredCall | undefined {
    if (this.#dropped.size > 0 && !this.#calls.has(id)) {
      const hash = hashOf(id);
      if (this.#droppedHashes?.has(hash) === false) return undefined;
      for (const [name, hashes] of this.#dropped) if (hashes.includes(hash)) this.#restore(name);
    }
    return this.#calls.get(id);
  }

  /** Counts the idempotency keys in rows that have not expired at `time`. */
  countBeyond(time: number): number {
    let count = 0;
    for (const [name, { until, calls }] of this.#rows)
      if (until >= time) count += (this.#dropped.get(name) ?? calls).length;
    return count;
  }

  /** Returns the index of the entry that applied the call, or undefined if there is none or the id is forgotten. */
  indexOf(id: string): LogIndex | undefined {
    return this.#findOrReload(id)?.[1];
  }

  /** Returns the fingerprint of the write that was applied with this id. */
  fingerprintOf(id: string): number {
    const mark = this.#findOrReload(id)?.[2] ?? 0;
    return mark < 0 ? -mark : (this.#unstored.get(id) ?? NO_FINGERPRINT);
  }

  /** Whether the client's key in this id was used under another id: for another method of an object, or on another route. */
  isKeyTaken(id: string): boolean {
    if (this.#findOrReload(id) !== undefined) return false;
    const key = keyOf(id);
    return this.#methodKeys.has(key) || this.#calls.has(key);
  }

  /** Returns the call's outcome, or null if the call is unknown or its result is no longer kept. */
  outcomeOf(id: string): FirstOutcome | null {
    const text = this.#findOrReload(id)?.[3] ?? this.#largeResults.get(id);
    return text === undefined ? null : outcomeFromText(text);
  }

  /** Records an applied call. `now` is monotonic time, and is absent for an entry that is replayed at startup. */
  add(
    { id, until, fingerprint }: IdempotencyKey,
    entry: LogEntry,
    result: unknown,
    now = Number.NEGATIVE_INFINITY,
  ): void {
    // Ignore an id that is already recorded. That happens at startup, when an in-memory state machine replays entries whose
    // idempotency keys were loaded from storage.
    if (this.#findOrReload(id) !== undefined) return;
    const { index, ordinal, term, data } = entry;
    // No client knows a seed's id, so no retry asks for its result.
    const text = id.startsWith(SEED_MARK)
      ? null
      : outcomeToText({ index, ordinal, term, schema: data.schema, result }, this.#maxResultBytes);
    const isLarge = text !== null && text.length > MAX_SMALL_OUTCOME;
    const isChange = data.schema === CHANGE_SCHEMA;
    if (fingerprint && isChange) this.#unstored.set(id, fingerprint);
    const mark = fingerprint && !isChange ? -fingerprint : until;
    const call: StoredCall = text === null || isLarge ? [id, index, mark] : [id, index, mark, text];
    this.#keep(call);
    const lifetimeMs = until - data.time;
    const row = this.#openRow(lifetimeMs > MAX_CALL_MS ? "far" : "near", index, isLarge);
    // A replay of the whole log also records calls that were forgotten. Their results must not displace the newer, loaded ones.
    if (isLarge && index > this.#newestLoaded) this.#largeResults.add(id, text, row.name);
    row.calls.push(call);
    row.hasLarge ||= isLarge;
    row.until = Math.max(row.until, until);
    const keptMs = Math.min(Math.max(lifetimeMs, MIN_KEPT_MS), MAX_CALL_MS);
    row.keptUntil = Math.max(row.keptUntil, now + keptMs);
  }

  /** Returns the row for a new call, and starts a row if the current one is full. */
  #openRow(kind: "near" | "far", index: LogIndex, hasLargeResult: boolean): CallRow {
    this.#open[kind] ??= {};
    const open = this.#open[kind];
    if (hasLargeResult && open.large !== undefined && open.large.calls.length < MAX_CALLS_IN_LARGE_ROW)
      return open.large;
    if (open.any === undefined || open.any.calls.length >= MAX_CALLS_IN_ROW) {
      const name = `${CALL_MARK}${index}`;
      open.any = {
        name,
        calls: [],
        until: 0,
        keptUntil: Number.NEGATIVE_INFINITY,
        hasLarge: false,
        state: "new",
      };
      this.#rows.set(name, open.any);
    }
    if (hasLargeResult) open.large = open.any;
    return open.any;
  }

  /** Erases all results and stored fingerprints, because they may reveal deleted data. Keeps the idempotency keys. */
  eraseResults(): void {
    this.#largeResults.clear();
    for (const name of this.#dropped.keys()) this.#restore(name);
    for (const row of this.#rows.values()) {
      if (
        row.state === "stored" &&
        row.calls.some((call) => call.length > WITHOUT_OUTCOME || hasFingerprint(call))
      )
        row.state = "changed";
      for (const call of row.calls) {
        call.length = WITHOUT_OUTCOME;
        if (hasFingerprint(call)) call[2] = row.until;
      }
    }
  }

  /** Returns the rows as they are now, with only what `eraseResults` would leave. They are converted as they are read. */
  copyIds(): Iterable<DedupRow> {
    const rows = Array.from(this.#rows.values(), ({ name, until, calls }) => {
      return { name, until, calls: this.#dropped.has(name) ? this.#readRow(name) : calls.slice() };
    });
    return rows.values().map(({ name, until, calls }) => {
      const stored = typeof calls === "string" ? (JSON.parse(calls) as StoredCall[]) : calls;
      const ids = stored.map(([id, index]): StoredCall => [id, index, until]);
      return { node: name, boot: until, applied: JSON.stringify(ids) };
    });
  }

  /**
   * Returns the rows to write; null marks a row to delete. No restart replays an entry with a timestamp before `replayTime`.
   * Calls that expired before that time are forgotten, because even a replay would skip their duplicates as expired. `now`
   * is monotonic time.
   */
  takeChanges(replayTime: number, now: number): Map<string, DedupRow | null> {
    const changes = new Map<string, DedupRow | null>();
    const unwritten: CallRow[] = [];
    this.#open = {};
    for (const row of this.#rows.values()) {
      if (row.until < replayTime && row.keptUntil <= now) {
        const { name } = row;
        // Large results are deleted by idempotency key, and a row that was dropped from memory has only hashes of its ids. So
        // reload the row if one of those hashes matches a large result.
        const hashes = row.hasLarge ? this.#dropped.get(name) : undefined;
        if (hashes !== undefined && this.#largeResults.ids.some((id) => hashes.includes(hashOf(id))))
          this.#restore(name);
        for (const [id] of row.calls) this.#forget(id);
        this.#forgetHashes(name);
        this.#rows.delete(name);
        if (row.state !== "new") changes.set(name, null);
      } else if (row.state !== "stored") unwritten.push(row);
    }
    for (const name of this.#largeResults.selectStored()) {
      const row = this.#rows.get(name);
      if (row === undefined) changes.set(name, null);
      else if (row.state === "stored") unwritten.push(row);
    }
    for (const row of unwritten) changes.set(row.name, this.#toStored(row));
    this.#dropIfBusy();
    return changes;
  }

  #toStored(row: CallRow): DedupRow {
    if (this.#dropped.has(row.name)) this.#restore(row.name);
    // Only a row's first write includes large results.
    const hasLarge = row.state === "new" && this.#largeResults.isIn(row.name);
    const calls = hasLarge ? row.calls.map((call) => this.#withLargeResult(call)) : row.calls;
    row.state = "stored";
    return { node: row.name, boot: row.until, applied: JSON.stringify(calls) };
  }

  #withLargeResult(call: StoredCall): StoredCall {
    const text = this.#largeResults.getStored(call[0]);
    return text === undefined ? call : [call[0], call[1], call[2], text];
  }

  #forget(id: string): void {
    this.#drop(id);
    this.#largeResults.remove(id);
  }
}

function hasFingerprint({ 2: mark }: StoredCall): boolean {
  return mark < 0;
}

function hasLargeOutcome({ 3: outcome }: StoredCall): boolean {
  return outcome !== undefined && outcome.length > MAX_SMALL_OUTCOME;
}

/** Returns the ids and large outcomes in the parsed content of a stored row. */
function largeResultsIn(name: string, items: readonly unknown[]): [id: string, text: string][] {
  if (name === RESULTS_ROW) return items as [string, string][];
  return (items as StoredCall[]).filter(hasLargeOutcome).map((call) => [call[0], call[3]!]);
}

/** Returns the client's key in an id (see `METHOD_CALL`). */
function keyOf(id: string): string {
  // Most ids have only one hyphen.
  return id.includes("-", id.indexOf("-") + 1) ? (METHOD_CALL.exec(id)?.[1] ?? id) : id;
}

/** All ids with one client's key have the same hash, so that looking for one of them reloads the others. */
function hashOf(id: string): number {
  return hashText(keyOf(id)) | 0;
}

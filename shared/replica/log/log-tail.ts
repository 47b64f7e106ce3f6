import { invariant, RaftLiteError } from "../../errors.ts";
import type { Entry, LogIndex, Term } from "../../raft/types.ts";
import type { LogEntry, Payload } from "../../storage/entry.ts";
import { isListed } from "../../storage/entry.ts";
import type { LogStore } from "../../storage/log-store.ts";
import { ownPayload } from "../codec/wire-entry.ts";

/** Bytes of entries kept in memory once they are durable and applied, for followers that are behind. */
const DEFAULT_KEPT_BYTES = 2 << 20;
/** The newest entries stay in memory even if every follower has them: /status shows them again and again. */
const NEWEST_ENTRIES = 256;
const NEWEST_BYTES = 256 << 10;

/** The page size for listing the log. */
const PAGE_ENTRIES = 256;
const PAGE_BYTES = 256 << 10;

/** The array is compacted only when at least this many evicted entries are at its front. */
const MIN_ENTRIES_TO_MOVE = 1024;
/** The placeholder for an evicted entry, so that the entry can be garbage-collected. */
const EVICTED: LogEntry = {
  index: 0,
  term: 0,
  kind: "noop",
  size: 0,
  data: ownPayload(0),
  ordinal: 0,
};

/**
 * The log as the node loop reads it. The newest entries are in memory from the moment the core accepts them. All
 * durable entries are in storage.
 */
export class LogTail {
  readonly #store: LogStore;
  #entries: LogEntry[] = [];
  /** How many of `#entries` are evicted. They are removed in bulk, because removal moves all others. */
  #evicted = 0;
  /** The index of the first entry in memory. */
  #first: LogIndex;
  #bytes = 0;
  /** The number of client commands in the whole log. */
  #commands: number;
  /** See `lastTime`. A truncation does not lower it. */
  #time: number;
  /** Open listings of the log, each with the first entry that it still needs. */
  readonly #listings = new Set<{ next: LogIndex }>();
  #isClosed = false;

  readonly #keptBytes: number;

  constructor(store: LogStore, keptBytes = DEFAULT_KEPT_BYTES) {
    this.#keptBytes = keptBytes;
    this.#time = store.lastTime;
    this.#store = store;
    this.#first = store.lastIndex + 1;
    this.#commands = store.commandIndexAfter(store.lastIndex);
  }

  get lastIndex(): LogIndex {
    return this.#first + this.#entries.length - this.#evicted - 1;
  }

  /** The latest time of any entry that this log has held. */
  get lastTime(): number {
    return this.#time;
  }

  /** The time for the next entry. It never decreases along the log, even if a leader's clock is behind. */
  nextTime(entryTime: number): number {
    return Math.max(this.#time, entryTime);
  }

  /**
   * Appends an entry from the core, replacing any entries from its index on. `entryTime` is the timestamp for an entry that
   * this node created.
   */
  stage(entry: Entry, entryTime: number): LogEntry {
    if (entry.index <= this.lastIndex) this.#truncate(entry.index);
    invariant(
      entry.index === this.lastIndex + 1,
      "the log has no gaps",
      () => `${entry.index} after ${this.lastIndex}`,
    );
    const data =
      (entry.data as Payload | undefined) ?? ownPayload(this.nextTime(entryTime), entry.configuration);
    this.#time = Math.max(this.#time, data.time);
    const staged = stagedEntry(entry, data, this.#commands);
    this.#entries.push(staged);
    this.#bytes += entry.size;
    if (isListed(staged)) this.#commands++;
    return staged;
  }

  /** Returns the entries from `first` to `last`, limited to `maxBytes`. Always returns at least one entry. */
  read(first: LogIndex, last: LogIndex, maxBytes: number): LogEntry[] {
    const entries: LogEntry[] = [];
    let bytes = 0;
    if (first < this.#first) {
      for (const entry of this.#store.read(first, Math.min(last, this.#first - 1), maxBytes)) {
        bytes += entry.size;
        entries.push(entry);
      }
    }
    // `maxBytes` was reached before the entries in memory.
    if (first + entries.length < this.#first) return entries;
    for (let index = first + entries.length; index <= last; index++) {
      const entry = this.#at(index);
      bytes += entry.size;
      if (entries.length > 0 && bytes > maxBytes) break;
      entries.push(entry);
    }
    return entries;
  }

  /** How many clients' commands the entries 1 to `index` hold. */
  commandIndexAfter(index: LogIndex): number {
    if (index >= this.lastIndex) return this.#commands;
    if (index + 1 < this.#first) return this.#store.commandIndexAfter(index);
    return this.#at(index + 1).ordinal;
  }

  /**
   * The newest `limit` commands at or below `index`, oldest first, read lazily. Throws `log-changed` if a leader
   * replaces one of them meanwhile.
   */
  commandsUpTo(index: LogIndex, limit: number): Iterable<LogEntry> {
    const last = Math.min(index, this.lastIndex);
    const { start } = this.#store;
    const first = this.commandIndexAfter(last) - limit;
    if (limit === 0) return [];
    const from = first <= start.commands ? start.index + 1 : this.#indexOf(first, last);
    return this.#commandsBetween(from, last, this.#termAt(last));
  }

  /** The first entry that an open listing needs. Infinity: no listing is open. */
  get firstListed(): LogIndex {
    let first = Number.POSITIVE_INFINITY;
    for (const { next } of this.#listings) first = Math.min(first, next);
    return first;
  }

  /** Invalidates open listings, because the node has stopped and may restart with a different log. */
  close(): void {
    this.#isClosed = true;
  }

  *#commandsBetween(first: LogIndex, last: LogIndex, term: Term): Generator<LogEntry, void> {
    const list = { next: first };
    this.#listings.add(list);
    try {
      while (list.next <= last) {
        // Check that no leader has overwritten the entries being listed. Comparing the last entry's term is enough: by
        // Raft's log matching property, all earlier entries are then unchanged too.
        const isSame = last <= this.lastIndex && this.#termAt(last) === term;
        if (this.#isClosed || !isSame || list.next <= this.#store.start.index) throw logChangedError();
        // Jump to the next command that /status shows, because thousands of session entries may precede it.
        const commandIndex = this.commandIndexAfter(list.next - 1);
        const hasMoreCommands = this.commandIndexAfter(last) !== commandIndex;
        if (!hasMoreCommands) return;
        const isAtCommand = this.commandIndexAfter(list.next) !== commandIndex;
        if (!isAtCommand) list.next = this.#indexOf(commandIndex, last);
        for (const entry of this.read(list.next, Math.min(last, list.next + PAGE_ENTRIES - 1), PAGE_BYTES)) {
          list.next = entry.index + 1;
          if (isListed(entry)) yield entry;
        }
      }
    } finally {
      this.#listings.delete(list);
    }
  }

  /** Yields all entries of a range, which may be empty. Reads from storage in batches. */
  *range(first: LogIndex, last: LogIndex): Iterable<LogEntry> {
    for (let next = first; next <= last;) {
      for (const entry of this.read(next, last, this.#keptBytes)) {
        next = entry.index + 1;
        yield entry;
      }
    }
  }

  /**
   * Evicts old entries from memory, but none after `upTo`. Entries up to `replicated`, which every follower has, are
   * evicted at once, because long-lived objects are expensive to garbage-collect. Only the newest few stay, for /status.
   * Entries that a follower still lacks stay until the memory limit is exceeded.
   */
  evict(upTo: LogIndex, replicated: LogIndex): void {
    const beforeNewest = this.lastIndex - NEWEST_ENTRIES;
    while (this.#first <= upTo && this.#evicted < this.#entries.length) {
      const isNewest = this.#first > beforeNewest && this.#bytes <= NEWEST_BYTES;
      const isWanted = isNewest || this.#first > replicated;
      if (isWanted && this.#bytes <= this.#keptBytes) break;
      this.#bytes -= this.#at(this.#first).size;
      this.#entries[this.#evicted++] = EVICTED;
      this.#first++;
    }
    // Compact the array once at least half of it is evicted.
    if (this.#evicted < MIN_ENTRIES_TO_MOVE || 2 * this.#evicted < this.#entries.length) return;
    this.#entries.splice(0, this.#evicted);
    this.#evicted = 0;
  }

  /** Evicts all entries up to `upTo`. */
  evictAll(upTo: LogIndex): void {
    const count = Math.max(0, Math.min(upTo, this.lastIndex) - this.#first + 1);
    this.#entries = this.#entries.slice(this.#evicted + count);
    this.#evicted = 0;
    this.#first += count;
    this.#bytes = this.#entries.reduce((bytes, { size }) => bytes + size, 0);
  }

  /** Returns the log index of the client command with `commandIndex`, searching up to index `last`. */
  #indexOf(commandIndex: number, last: LogIndex): LogIndex {
    const isStored = this.#first > last || this.#at(this.#first).ordinal > commandIndex;
    let low = isStored ? this.#store.start.index + 1 : this.#first;
    let high = isStored ? Math.min(last, this.#first - 1) : last;
    while (low < high) {
      // Divide instead of shifting: after a restore, indexes have more than 32 bits.
      const middle = Math.ceil((low + high) / 2);
      const before = isStored ? this.#store.commandIndexAfter(middle - 1) : this.#at(middle).ordinal;
      if (before <= commandIndex) low = middle;
      else high = middle - 1;
    }
    return low;
  }

  #termAt(index: LogIndex): Term {
    return index < this.#first ? this.#store.termAt(index) : this.#at(index).term;
  }

  /** An entry in memory. */
  #at(index: LogIndex): LogEntry {
    return this.#entries[index - this.#first + this.#evicted] as LogEntry;
  }

  #truncate(from: LogIndex): void {
    if (from < this.#first) {
      this.#commands = this.#store.commandIndexAfter(from - 1);
      this.#entries = [];
      this.#evicted = 0;
      this.#bytes = 0;
      this.#first = from;
      return;
    }
    const removed = this.#entries.splice(from - this.#first + this.#evicted);
    for (const entry of removed) this.#bytes -= entry.size;
    this.#commands = removed[0]?.ordinal ?? this.#commands;
  }
}

/** Builds a LogEntry field by field, so that entries share one object shape. Hundreds of thousands are built per second. */
function stagedEntry(entry: Entry, data: Payload, commandIndex: number): LogEntry {
  const { index, term, kind, size, configuration } = entry;
  if (configuration === undefined) return { index, term, kind, size, data, ordinal: commandIndex };
  return { index, term, kind, size, configuration, data, ordinal: commandIndex };
}

/** The end of the log has been replaced while it was read. */
export function logChangedError(): RaftLiteError {
  const message = "the log changed while it was being read: try again";
  return new RaftLiteError("log-changed", message, { status: 503 });
}

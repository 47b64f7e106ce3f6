import { isExpired } from "../keys/expiring-key.ts";
import type { KeyState } from "../keys/key-state.ts";
import { overlay } from "../keys/key-state.ts";
import { compareBytes, endOfPrefix } from "../keys/keys.ts";
import type { PrefixDeletions } from "../keys/prefix-deletions.ts";
import type { Span } from "../tables/key-blocks.ts";
import { SPAN_ROWS } from "../tables/key-blocks.ts";
import type { RowState } from "../tables/key-row.ts";
import type { KeyTables } from "../tables/key-tables.ts";
import type { OpenScan, OpenScans } from "./open-scans.ts";
import { overtakenError } from "./open-scans.ts";

/** A part of the keys under a prefix, in the order of their bytes. */
interface ScanPart<State> {
  readonly states: readonly State[];
  /** The first key after this part. */
  readonly end: Uint8Array;
}

/**
 * Lazily yields, part by part, the keys under a prefix that were present at `revision`. `newest` holds the states that are
 * newer than the table, sorted by key. `choose` filters the table's states.
 */
export function* readParts<State extends KeyState>(
  tables: KeyTables,
  prefix: Uint8Array,
  revision: number,
  newest: readonly State[],
  choose: (rows: readonly RowState[]) => readonly State[],
): Generator<ScanPart<State>, void> {
  const end = endOfPrefix(prefix);
  let merged = 0;
  for (let from = prefix; compareBytes(from, end) < 0;) {
    const page = tables.findPage(from, end, revision);
    const first = merged;
    while (merged < newest.length && compareBytes(newest[merged]!.keyBytes, page.end) < 0) merged++;
    yield { states: overlay(choose(page.states), newest.slice(first, merged)), end: page.end };
    from = page.end;
  }
}

/**
 * The work that reading a page adds to the store's read counter, which decides when to yield to the event loop. A page
 * counts as `ROWS_PER_PAGE` single-row lookups, plus one for every `KEYS_PER_ROW` keys.
 */
const ROWS_PER_PAGE = 16;
const KEYS_PER_ROW = 4;

/**
 * The keys under a prefix as they were when the scan began. Keys may change while it is open. It can be read from any key on
 * and any number of times, until it is closed. Reading throws `list-overtaken` if too many keys have changed.
 */
export class Scan {
  readonly prefix: string;
  /** The bytes of the prefix. */
  readonly first: Uint8Array;
  /** If above 0, the scan skips the keys that expire at or before this time. */
  expiredUpTo = 0;
  readonly #end: Uint8Array;
  readonly #tables: KeyTables;
  readonly #open: OpenScans;
  readonly #own: OpenScan;
  readonly #deletions: PrefixDeletions;

  constructor(tables: KeyTables, open: OpenScans, own: OpenScan, deletions: PrefixDeletions) {
    this.prefix = own.prefix;
    this.first = own.from;
    this.#end = endOfPrefix(own.from);
    this.#tables = tables;
    this.#open = open;
    this.#own = own;
    this.#deletions = deletions;
    tables.values.countRows(Math.floor(own.newest.length / KEYS_PER_ROW));
  }

  /**
   * Returns the next page of keys from `from` on, which may be empty, or null if `from` is not before `before`. Reads
   * about `wantedRows` rows.
   */
  page(
    from: Uint8Array,
    wantedRows: number = SPAN_ROWS,
    before: Uint8Array = this.#end,
  ): ScanPart<KeyState> | null {
    this.check();
    if (compareBytes(from, before) >= 0) return null;
    const { newest, revision } = this.#own;
    const first = positionOf(newest, from);
    const far = newest[first + wantedRows]?.keyBytes ?? before;
    const upTo = compareBytes(far, before) < 0 ? far : before;
    const { states: rows, end } = this.#tables.findPage(from, upTo, revision, wantedRows);
    const present = this.#own.statesAtStart(rows, this.#deletions);
    const states = overlay(present, newest.slice(first, positionOf(newest, end)));
    this.#tables.values.countRows(ROWS_PER_PAGE + Math.floor(states.length / KEYS_PER_ROW));
    const { expiredUpTo } = this;
    return { states: expiredUpTo > 0 ? states.filter((one) => !isExpired(one, expiredUpTo)) : states, end };
  }

  /** See `KeyBlocks.startOfLast`. */
  startOfLast(span: Span, wantedRows: number): Uint8Array {
    return this.#tables.blocks.startOfLast(span, this.#own.revision, wantedRows);
  }

  *pages(from: Uint8Array = this.first): Generator<readonly KeyState[], void> {
    for (let page = this.page(from); page !== null; page = this.page(page.end)) yield page.states;
  }

  /**
   * Throws `list-overtaken` if the scan was aborted. Call it before reading values after any pause, because an aborted scan
   * no longer protects its log entries from compaction.
   */
  check(): void {
    if (this.#own.isAborted) throw overtakenError();
  }

  /** Declares that keys before `from` will not be read again, so their old states need not be saved when they change. */
  releaseBefore(from: Uint8Array): void {
    this.#own.from = from;
  }

  close(): void {
    this.#open.remove(this.#own);
  }
}

/** The position of the first state whose key is not before `key`. */
function positionOf(states: readonly KeyState[], key: Uint8Array): number {
  let low = 0;
  for (let high = states.length; low < high;) {
    const middle = (low + high) >>> 1;
    if (compareBytes(states[middle]!.keyBytes, key) < 0) low = middle + 1;
    else high = middle;
  }
  return low;
}

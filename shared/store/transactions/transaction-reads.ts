import { RaftLiteError } from "../../errors.ts";
import type { TransactionStep } from "../commands/transaction.ts";
import { isOfPrefix, isPut, isRead, MAX_READ_BYTES, MAX_READ_ROWS } from "../commands/transaction.ts";
import type { KeySpace } from "../key-space/key-space.ts";
import { isExpired } from "../keys/expiring-key.ts";
import { valueEntry } from "../keys/key-extra.ts";
import type { KeyState, KeyValue } from "../keys/key-state.ts";
import { compareBytes } from "../keys/keys.ts";
import type { Scan } from "../lists/scan.ts";
import type { KeyRecord } from "../memory/key-record.ts";
import { sumOfValue } from "../memory/key-record.ts";
import { hasValue } from "../tables/entry-values.ts";

/**
 * Each page of a `get-tree` scan counts as at least this many rows of work, for deciding when to yield. A page may read about
 * this many rows even if all are deleted and it returns no key.
 */
const ROWS_PER_PAGE = 256;

/**
 * Prefetches the data that a transaction needs, in steps that let the event loop run. Even a small transaction can be slow
 * to read: each value may be in a different large entry, and a few keys may be hidden among thousands of deleted ones. Other
 * writes can be applied between the steps only if the transaction is read-only.
 */
export class TransactionReads {
  /** The checksum (`sumOfValue`) of each operation's value; 0 for operations that store no value. */
  readonly sums: readonly number[];
  readonly #space: KeySpace;
  readonly #steps: readonly TransactionStep[];
  /** The prefetched values of individual keys, by their location in the log. */
  readonly #values = new Map<string, Uint8Array>();
  /**
   * For a read-only transaction, the states of the keys that it reads one by one. They are saved when its `get-tree` scans
   * begin, so that all results show the same point in time although writes continue.
   */
  readonly #single = new Map<string, KeyState | null>();
  /**
   * The keys under all `get-tree` prefixes as they were before the transaction, except those that its `delete-tree`
   * operations have removed.
   */
  #trees: KeyValue[] = [];
  /** The keys that the transaction has written so far. null if it has no `get-tree`, the only verb that needs them. */
  readonly #written: Set<string> | null;
  #rows = 0;
  #bytes = 0;

  constructor(space: KeySpace, steps: readonly TransactionStep[]) {
    this.#space = space;
    this.#steps = steps;
    this.sums = steps.map((step) => (isPut(step) ? sumOfValue(step.value) : 0));
    this.#written = steps.some(({ verb }) => verb === "get-tree") ? new Set() : null;
  }

  /**
   * Prefetches the transaction's data, yielding regularly, and changes no key. Must finish before other methods are called,
   * because they use that data.
   */
  *readAhead(): Generator<void, void> {
    yield* this.#readValues();
    if (this.#steps.every(isRead)) this.#keepSingle();
    if (this.#written === null) return;
    const scans = treesOf(this.#steps).map((prefix) => this.#space.scan(prefix));
    try {
      yield* this.#readTrees(scans);
    } finally {
      for (const scan of scans) scan.close();
    }
  }

  *#readTrees(scans: readonly Scan[]): Generator<void, void> {
    const { values } = this.#space;
    const states: KeyState[] = [];
    for (const scan of scans) {
      for (const page of scan.pages()) {
        if (!page.every((state) => this.#reserve(state))) return;
        states.push(...page);
        values.countRows(Math.max(ROWS_PER_PAGE, page.length));
        if (values.needsPause()) yield;
      }
    }
    const gathering = values.gather(states, () => {
      for (const scan of scans) scan.check();
    });
    let step = gathering.next();
    for (; !step.done; step = gathering.next()) if (values.needsPause()) yield;
    const valueAt = step.value;
    this.#trees = states.map((state, at) => ({ ...state, value: valueAt(at) }));
  }

  *#readValues(): Generator<void, void> {
    const { staged, values } = this.#space;
    const wanted: { readonly key: string; readonly entry: number }[] = [];
    this.#steps.forEach((step, position) => {
      const record = isGet(step) || isPut(step) ? staged.presentRecord(step.key) : null;
      if (record !== null && (isGet(step) || this.mayChangeNothing(position, record)))
        wanted.push({ key: step.key, entry: valueEntry(record) });
    });
    // Sort the keys by the log entry that holds their value, so that each entry is read once.
    wanted.sort((a, b) => a.entry - b.entry);
    let bytes = 0;
    for (const { key } of wanted) {
      const state = staged.present(key);
      if (state === null) continue;
      bytes += state.valueLength;
      if (bytes > 2 * MAX_READ_BYTES) return;
      this.#values.set(placeOf(state), this.value(state));
      if (values.needsPause()) yield;
    }
  }

  /**
   * Whether the put at `position` may be writing the key's current value and flags again. Only then must the old value be
   * read for comparison.
   */
  mayChangeNothing(position: number, record: KeyRecord): boolean {
    const { value, flags } = this.#steps[position]!;
    return record.flags === flags && record.mayHold(value.length, this.sums[position]!, this.#space.values);
  }

  #keepSingle(): void {
    for (const step of this.#steps.filter((one) => !isOfPrefix(one))) {
      const { expiredUpTo } = this.#space;
      const stored = this.present(step.key);
      const state = stored !== null && expiredUpTo > 0 && isExpired(stored, expiredUpTo) ? null : stored;
      this.#single.set(step.key, state);
      // Read the value now. If the key changes, its log entry may be compacted away while the `get-tree` prefixes are being
      // read.
      if (state !== null && isGet(step) && this.#reserve(state))
        this.#values.set(placeOf(state), this.value(state));
    }
  }

  #reserve({ valueLength }: KeyState): boolean {
    this.#bytes += valueLength;
    return ++this.#rows <= MAX_READ_ROWS && this.#bytes <= MAX_READ_BYTES;
  }

  /** Throws `transaction-too-large` 413 if there was too much to read. */
  checkComplete(): void {
    checkSize(this.#rows, this.#bytes);
  }

  /** Records a write operation, so that later `get-tree` operations of the transaction see it. */
  noteWrite(step: TransactionStep): void {
    if (isOfPrefix(step)) this.#trees = this.#trees.filter(({ key }) => !key.startsWith(step.key));
    else this.#written?.add(step.key);
  }

  /** The state of a key, with the transaction's changes so far; null: it is absent. */
  present(key: string): KeyState | null {
    const kept = this.#single.get(key);
    return kept === undefined ? this.#space.staged.present(key) : kept;
  }

  /** The states of all keys of a `get-tree`, with the transaction's changes so far, in the order of keys. */
  presentUnder(prefix: string): KeyState[] {
    const same = this.#trees.filter(({ key }) => key.startsWith(prefix) && !this.#written?.has(key));
    const written = [...(this.#written ?? [])].filter((key) => key.startsWith(prefix));
    return [...same, ...written.flatMap((key) => this.present(key) ?? [])].sort((a, b) =>
      compareBytes(a.keyBytes, b.keyBytes),
    );
  }

  value(state: KeyState): Uint8Array {
    return hasValue(state)
      ? state.value
      : (this.#values.get(placeOf(state)) ?? this.#space.values.read(state));
  }
}

/** Throws `transaction-too-large` 413 if `rows` or `bytes` exceeds a transaction's read limit. */
export function checkSize(rows: number, bytes: number): void {
  if (rows <= MAX_READ_ROWS && bytes <= MAX_READ_BYTES) return;
  const message = `the result is too large: a transaction may read ${MAX_READ_ROWS} keys and ${MAX_READ_BYTES >> 20} MiB; GET /v1/kv/PREFIX?recurse has no limit`;
  throw new RaftLiteError("transaction-too-large", message, { status: 413 });
}

/** Returns the `get-tree` prefixes to read, without those covered by another such prefix or by an earlier `delete-tree`. */
function treesOf(steps: readonly TransactionStep[]): string[] {
  const earlier: string[] = [];
  let trees: string[] = [];
  for (const { verb, key } of steps.filter(isOfPrefix)) {
    if (earlier.some((prefix) => key.startsWith(prefix))) continue;
    earlier.push(key);
    if (verb === "get-tree") trees = [...trees.filter((prefix) => !prefix.startsWith(key)), key];
  }
  return trees;
}

function isGet({ verb }: TransactionStep): boolean {
  return verb === "get" || verb === "get-or-empty";
}

function placeOf(state: KeyState): string {
  return `${valueEntry(state)} ${state.valueOffset}`;
}

import { RaftLiteError } from "../../errors.ts";
import type { KeyState } from "../keys/key-state.ts";
import { isAbsent } from "../keys/key-state.ts";
import { compareBytes } from "../keys/keys.ts";
import type { PrefixDeletions } from "../keys/prefix-deletions.ts";
import type { KeyRecord } from "../memory/key-record.ts";

/** The most old key states that all running list reads together may keep, which is about 60 MB. */
const MAX_KEPT = 300_000;

/** A key's state without its name. */
type SavedState = Omit<KeyState, "key" | "keyBytes"> & { readonly value?: Uint8Array };

/** A list read in progress. It sees the keys as they were when it began. */
export class OpenScan {
  readonly prefix: string;
  /** The revision of the store's last change when the list read began. */
  readonly revision: number;
  /** The first key whose state or value may still be read. */
  from: Uint8Array;
  /** The old states of unread keys that have changed since the list began. */
  readonly before = new Map<string, SavedState>();
  /** The states that were newer than the key table when the list began. */
  newest: readonly KeyState[] = [];
  isAborted = false;

  constructor(prefix: string, revision: number, from: Uint8Array) {
    this.prefix = prefix;
    this.revision = revision;
    this.from = from;
  }

  /**
   * Given sorted rows of the key table, returns the keys that were present when the list began, with their states at that
   * time. `deletions` holds the range tombstones, which the rows may not reflect yet.
   */
  statesAtStart(states: readonly KeyState[], deletions: PrefixDeletions): KeyState[] {
    const present: KeyState[] = [];
    for (const state of states) {
      const kept = this.before.get(state.key);
      const found = kept === undefined ? state : { key: state.key, keyBytes: state.keyBytes, ...kept };
      if (found.revision > this.revision || isAbsent(found)) continue;
      if (kept !== undefined || deletions.of(found, this.revision) === 0) present.push(found);
    }
    return present;
  }
}

/**
 * Gives each running list read a consistent snapshot while keys change. Before a key changes, its state is saved for each
 * list that has not reached it yet. So a list never has to search the history for an old state, and a slow client costs
 * memory only for the keys that change meanwhile.
 */
export class OpenScans {
  readonly #open = new Set<OpenScan>();
  readonly #maxKept: number;
  #kept = 0;

  constructor(maxKept = MAX_KEPT) {
    this.#maxKept = maxKept;
  }

  get isEmpty(): boolean {
    return this.#open.size === 0;
  }

  add(scan: OpenScan): void {
    this.#open.add(scan);
  }

  remove(scan: OpenScan): void {
    if (this.#open.delete(scan)) this.#kept -= scan.before.size;
  }

  /** Yields the key states that running list reads have saved, and whose values they may still read. */
  *heldStates(): Generator<SavedState, void> {
    for (const { newest, before } of this.#open) {
      yield* newest;
      yield* before.values();
    }
  }

  /** The revision of the oldest open list, or Infinity if no list is open. */
  get oldest(): number {
    let oldest = Number.POSITIVE_INFINITY;
    for (const { revision, isAborted } of this.#open) {
      if (!isAborted) oldest = Math.min(oldest, revision);
    }
    return oldest;
  }

  /** Saves the state of a record that is about to change, for each list read that began at a revision below `before`. */
  keep(record: KeyRecord, before: number = Number.POSITIVE_INFINITY): void {
    if (isAbsent(record)) return;
    for (const scan of this.#open) {
      if (scan.revision >= before || scan.isAborted) continue;
      const { prefix, revision, from } = scan;
      // Skip keys outside the list's prefix, and keys that have already changed since the list began. The state that the
      // list needs was saved at the first such change.
      if (record.revision > revision || !record.key.startsWith(prefix)) continue;
      if (compareBytes(record.keyBytes, from) < 0) continue;
      // Count each key only once. Its state can be saved a second time after an entry was rolled back.
      if (!scan.before.has(record.key)) this.#kept++;
      scan.before.set(record.key, stateOf(record));
    }
    if (this.#kept > this.#maxKept) this.#abortLargest();
  }

  /** Aborts the list that keeps the most states. */
  #abortLargest(): void {
    const [largest] = [...this.#open].sort((a, b) => b.before.size - a.before.size);
    if (largest === undefined) return;
    this.#kept -= largest.before.size;
    largest.before.clear();
    largest.isAborted = true;
  }
}

function stateOf(record: KeyRecord): SavedState {
  const { key, keyBytes, ...state } = record.snapshot();
  return state;
}

export function overtakenError(): RaftLiteError {
  const message = `more than ${MAX_KEPT} keys changed before this listing reached them: read it faster, or in pages`;
  return new RaftLiteError("list-overtaken", message, { status: 503 });
}

import { demand } from "./checks/finding.ts";
import { checkRead } from "./checks/rows.ts";
import { isTimeout } from "./checks/timeout.ts";
import type { Read } from "./expect/expectation.ts";
import type { Ledger } from "./ledger.ts";
import type { Pending, Target } from "./target.ts";

/** A blocking read under way. */
interface Reader {
  readonly read: Read & { readonly blocking: NonNullable<Read["blocking"]> };
  readonly pending: Pending;
  readonly isHead: boolean;
  readonly startedAt: number;
  /** When its reply was first seen. */
  answeredBy?: number;
  /** Set if the read was still pending after the time that an immediate reply takes. */
  hasWaited?: true;
  /** After a change of leader: "must" be released if the read was waiting by then, "may" if it was not waiting yet. */
  released: "no" | "may" | "must";
}

/** Time limit for a blocking read to see a commit. A follower may learn of the commit only with the next heartbeat. */
const SOON_MS = 5_000;
/** The maximum number of pending blocking reads. Beyond it the oldest is abandoned. */
const MOST = 20;

/** Checks blocking reads: each must return when its target changes or its wait expires, and not earlier. */
export class Readers {
  readonly #target: Target;
  readonly #ledger: Ledger;
  #readers: Reader[] = [];

  constructor(target: Target, ledger: Ledger) {
    this.#target = target;
    this.#ledger = ledger;
  }

  /** `startedAt`: a time before the request was sent, so that the node cannot have begun to wait earlier. */
  add(read: Read, pending: Pending, isHead: boolean, startedAt: number): void {
    const { blocking } = read;
    if (blocking === null) return;
    this.#readers.push({ read: { ...read, blocking }, pending, isHead, startedAt, released: "no" });
    if (this.#readers.length > MOST) this.#readers.shift()?.pending.abandon();
  }

  /** Records a leader change that began at time `at`, which releases all waiting reads. */
  release(at: number): void {
    for (const reader of this.#readers) {
      reader.released = reader.startedAt + this.#target.settledMs < at ? "must" : "may";
    }
  }

  /** Checks the reads that have returned, and fails if a read that is due does not return. */
  async settle(): Promise<void> {
    this.#noteReplies();
    for (const reader of this.#readers) {
      const { pending } = reader;
      if (this.#isDue(reader)) {
        await this.#target.until(() => {
          this.#noteReplies();
          return pending.reply !== null || pending.failure !== undefined;
        }, SOON_MS);
        demand(
          pending.reply !== null,
          () => `${describe(reader)} is not answered: ${pending.failure ?? "no reply"}`,
        );
      }
      if (pending.reply !== null) this.#check(reader);
      demand(pending.failure === undefined, () => `${describe(reader)}: ${pending.failure}`);
    }
    this.#readers = this.#readers.filter(({ pending }) => pending.reply === null);
  }

  abandon(): void {
    for (const { pending } of this.#readers) pending.abandon();
    this.#readers = [];
  }

  #isDue(reader: Reader): boolean {
    const { released, startedAt, read } = reader;
    return (
      released === "must" || this.#isTouched(reader) || this.#target.now() >= startedAt + read.blocking.waitMs
    );
  }

  #isTouched({ read: { key, form, blocking } }: Reader): boolean {
    return this.#ledger.hasChanged(key, form === "rows" || form === "keys", blocking.index);
  }

  /** A node that has removed newer tombstones answers for an absent key or a prefix at once, with a higher index. */
  #isCompacted({ read: { key, form, blocking }, hasWaited }: Reader, index: number): boolean {
    const needsTombstones = form === "rows" || form === "keys" || this.#ledger.get(key) === null;
    return !hasWaited && needsTombstones && this.#ledger.mayBeCompacted && index > blocking.index;
  }

  #noteReplies(): void {
    const now = this.#target.now();
    for (const reader of this.#readers) {
      if (reader.pending.reply !== null) reader.answeredBy ??= now;
      else if (now > reader.startedAt + this.#target.settledMs) reader.hasWaited = true;
    }
  }

  #check(reader: Reader): void {
    const { read, pending, isHead } = reader;
    if (isTimeout(read, pending.reply!, isHead)) return;
    const index = checkRead(read, pending.reply!, isHead, this.#ledger);
    // A lagging node answers a stale read at once, because the requested index is above its own.
    demand(
      this.#isDue(reader) || read.isStale || reader.released === "may" || this.#isCompacted(reader, index),
      () => `${describe(reader)} was answered for no reason`,
    );
    // A wait may run out before the step's write, or before a follower hears of its commit.
    const hasRunOut = (reader.answeredBy ?? this.#target.now()) >= reader.startedAt + read.blocking.waitMs;
    const tells = this.#isTouched(reader) && !hasRunOut && !read.isStale && reader.released === "no";
    demand(
      !tells || index > read.blocking.index,
      () => `${describe(reader)} was answered at ${index}, before the change`,
    );
  }
}

function describe({ read: { key, form, blocking } }: Reader): string {
  return `the reader of ${form} ${JSON.stringify(key)} after ${blocking.index} for ${blocking.waitMs} ms`;
}

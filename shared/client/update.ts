import { RECEIPT_KEYS } from "../own-keys.ts";
import { Entry, isSameBytes } from "./entry.ts";
import { badInput, ClientError, timedOut, UnknownOutcomeError } from "./errors.ts";
import { bytesOf, checkKey } from "./input.ts";
import { Limit, sleep } from "./limit.ts";
import { getCall } from "./reads.ts";
import type { Caller } from "./session.ts";
import {
  ask,
  createSession,
  destroySession,
  LONGEST_TTL_MS,
  repeatable,
  SHORTEST_TTL_MS,
} from "./session.ts";
import type { TxnOperation } from "./txn.ts";
import { txnCall } from "./txn.ts";

type Changed = string | Uint8Array | null | undefined;

/** Gives the new value of a key; null deletes the key, and undefined leaves it. May be called several times. */
export type Change = (entry: Entry | null) => Changed | Promise<Changed>;

const FIRST_PAUSE_MS = 5;
const LONGEST_PAUSE_MS = 250;

/**
 * One read-modify-write. After a lost answer the key cannot tell whether the write was carried out: another client may have
 * written the same value, or overwritten this one. So the write creates a receipt in the same transaction, a key that can be
 * created only once. A client without an answer tries to create that receipt as "void". The first of the two wins.
 *
 * Receipts belong to a session. Its end deletes them, also after a crash, and refuses all writes that are still under way.
 */
export class Update {
  readonly #caller: Caller;
  readonly #key: string;
  readonly #change: Change;
  readonly #signal: AbortSignal | undefined;
  readonly #limit: Limit;
  /** Resolves when the time is over or the call is aborted. */
  readonly #over: Promise<undefined>;
  #session = "";

  constructor(caller: Caller, key: string, change: Change, signal: AbortSignal | undefined) {
    checkKey(key);
    if (typeof change !== "function") throw badInput("bad-change", "change is not a function");
    this.#caller = caller;
    this.#key = key;
    this.#change = change;
    this.#signal = signal;
    this.#limit = new Limit(caller.timeoutMs, signal);
    this.#over = new Promise((resolve) =>
      this.#limit.signal.addEventListener("abort", () => resolve(undefined)),
    );
  }

  async run(): Promise<Entry | null> {
    try {
      const ttlMs = Math.min(LONGEST_TTL_MS, Math.max(SHORTEST_TTL_MS, this.#caller.timeoutMs));
      const terms = { name: "update", ttlMs, lockDelayMs: 0 };
      this.#session = await createSession(this.#inTime(), terms, this.#signal ?? this.#limit.signal);
      for (let round = 0; ; round++) {
        const after = await this.#attempt(`${RECEIPT_KEYS}${this.#session}/${round}`);
        if (after !== undefined) return after;
        await sleep(
          Math.random() * Math.min(LONGEST_PAUSE_MS, FIRST_PAUSE_MS * 2 ** round),
          this.#limit.signal,
        );
      }
    } finally {
      this.#limit.dispose();
      if (this.#session !== "") await destroySession(this.#caller, this.#session);
    }
  }

  /** Resolves with undefined when the write was not carried out, and never will be. */
  async #attempt(receipt: string): Promise<Entry | null | undefined> {
    const key = this.#key;
    const before = await this.#get(key);
    // A copy, because `change` may alter the bytes in place.
    const old = before?.value.slice();
    const changed = await Promise.race([this.#change(before), this.#over]);
    // Throws if the limit has won the race.
    this.#inTime();
    if (changed === undefined || (changed === null && before === null)) return before;
    if (changed === null)
      return (await this.#write(before, { verb: "delete", key }, receipt)) === null ? undefined : null;
    const value = bytesOf(changed);
    if (old !== undefined && isSameBytes(old, value)) return before;
    const { exactFlags = 0n, session = null, createIndex } = before ?? {};
    const modifyIndex = await this.#write(before, { verb: "set", key, value, flags: exactFlags }, receipt);
    if (modifyIndex === null) return undefined;
    return new Entry({
      key,
      value,
      exactFlags,
      session,
      lockIndex: 0,
      createIndex: createIndex ?? modifyIndex,
      modifyIndex,
    });
  }

  /** Resolves with the index of the write; null: it was not carried out, and never will be. */
  async #write(before: Entry | null, write: TxnOperation, receipt: string): Promise<number | null> {
    const key = this.#key;
    const claim = this.#claim(receipt, "written");
    const unchanged: TxnOperation =
      before === null
        ? { verb: "check-not-exists", key }
        : { verb: "check-index", key, index: before.modifyIndex };
    try {
      const { ok, entries, errors } = await ask(
        this.#inTime(),
        txnCall([...claim, unchanged, write]),
        this.#signal,
      );
      if (ok) return entries[0]!.modifyIndex;
      // A proxy may have sent two copies. An index never comes back, so both are refused; but absence may come back.
      if (before !== null && errors.every(({ operation }) => operation >= claim.length)) return null;
    } catch (error) {
      if (!(error instanceof UnknownOutcomeError)) throw error;
    }
    return await this.#settle(receipt);
  }

  async #settle(receipt: string): Promise<number | null> {
    const unknown = (code: string, why: string, cause?: unknown) => {
      const attempts = cause instanceof ClientError ? cause.attempts : [];
      return new UnknownOutcomeError(code, `the update was made once or not at all: ${why}`, {
        status: 503,
        attempts,
        cause,
      });
    };
    let found: Entry | null;
    try {
      const call = repeatable(txnCall(this.#claim(receipt, "void")), "its receipt could not be read");
      if ((await ask(this.#inTime(), call, this.#signal)).ok) return null;
      found = await this.#get(receipt);
    } catch (cause) {
      if (this.#signal?.aborted) throw unknown("aborted", "the call was aborted", cause);
      throw cause instanceof ClientError ? unknown(cause.code, cause.message, cause) : cause;
    }
    if (found === null) throw unknown("unsettled", "its session has ended, and with it the receipt");
    return found.text() === "written" ? found.modifyIndex : null;
  }

  #claim(key: string, value: "written" | "void"): TxnOperation[] {
    return [
      { verb: "check-not-exists", key },
      { verb: "lock", key, value, session: this.#session },
    ];
  }

  async #get(key: string): Promise<Entry | null> {
    return (await ask(this.#inTime(), getCall(key), this.#signal)).rows[0] ?? null;
  }

  /** The caller, with the time that is left. Throws when there is none. */
  #inTime(): Caller {
    this.#signal?.throwIfAborted();
    const timeoutMs = Math.ceil(this.#limit.remainingMs);
    if (timeoutMs > 0) return { ...this.#caller, timeoutMs };
    throw timedOut(`the update did not finish within ${this.#caller.timeoutMs} ms`);
  }
}

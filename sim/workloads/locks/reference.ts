import { CLUSTER_VERSION_WITH_LOCKS } from "../../../shared/raft/cluster-version.ts";
import type { SessionTerms } from "../../../shared/store/commands/session-command.ts";
import type { StepError, TransactionStep } from "../../../shared/store/commands/transaction.ts";
import type { StoredKey } from "../../../shared/store/keys/stored-key.ts";
import { delayTimer } from "../../../shared/store/locks/session-timers.ts";
import type { LockList, LockRequest } from "./operation.ts";
import { step } from "./operation.ts";

interface ReferenceLock {
  readonly session?: string | undefined;
  readonly lockIndex?: number | undefined;
  readonly acquiredAt?: number | undefined;
}

type ReferenceRow = Omit<StoredKey, keyof ReferenceLock> & ReferenceLock;

const ABSENT = { value: new Uint8Array(0), flags: 0, createRevision: 0, modifyRevision: 0, version: 0 };

/**
 * A reference model of keys, sessions and transactions that follows Consul's rules. It has no clock, because log entries say
 * what has expired. The simulator and the store's tests compare the store with this model, so the model must share no logic
 * with the store.
 */
export class ReferenceLocks {
  #rows = new Map<string, ReferenceRow>();
  #sessions = new Map<string, SessionTerms>();
  /** For each key in a lock-delay, the ended session that caused the delay. */
  #delayed = new Map<string, string>();

  copy(): ReferenceLocks {
    const copy = new ReferenceLocks();
    copy.#rows = new Map(this.#rows);
    copy.#sessions = new Map(this.#sessions);
    copy.#delayed = new Map(this.#delayed);
    return copy;
  }

  /**
   * Executes a request, and returns the expected response. For a command, `index` and `clusterVersion` are the log index and cluster
   * version of its entry.
   */
  execute(request: LockRequest, index = 0, clusterVersion = CLUSTER_VERSION_WITH_LOCKS): unknown {
    switch (request.type) {
      case "list":
        return this.#list();
      case "renew":
        return this.#sessions.has(request.id);
      case "transaction":
        return this.#transaction(request.steps, index);
      case "set":
        this.#put(
          step("set", request.key, { value: request.value }),
          index,
          clusterVersion >= CLUSTER_VERSION_WITH_LOCKS,
        );
        return "OK";
      case "create":
        return this.#create(request.session);
      case "destroy":
        this.#end(request.id, index);
        return true;
      case "expire":
        for (const timer of request.timers) this.#expire(timer, index);
        return true;
    }
  }

  #list(): LockList {
    const held = this.#under("").flatMap(({ key, session }) =>
      session ? [[key, session, false] as const] : [],
    );
    const delayed = [...this.#delayed].map(([key, session]) => [key, session, true] as const);
    return { sessions: [...this.#sessions.keys()].sort(), taken: [...held, ...delayed].sort() };
  }

  /**
   * Creates a session, unless its id is in use. An id stays in use until the session has ended and none of its keys is in a
   * lock-delay.
   */
  #create(terms: SessionTerms): unknown {
    const isInUse = this.#sessions.has(terms.id) || [...this.#delayed.values()].includes(terms.id);
    if (isInUse) return { refused: "session-exists" };
    this.#sessions.set(terms.id, terms);
    return true;
  }

  #expire(timer: string, index: number): void {
    this.#end(timer, index);
    for (const [key, id] of this.#delayed) if (delayTimer(id) === timer) this.#delayed.delete(key);
  }

  #end(id: string, index: number): void {
    const terms = this.#sessions.get(id);
    if (terms === undefined) return;
    this.#sessions.delete(id);
    for (const { session, acquiredAt: _, ...row } of this.#under("")) {
      if (session !== id) continue;
      if (terms.lockDelayMs > 0) this.#delayed.set(row.key, id);
      if (terms.behavior === "delete") this.#rows.delete(row.key);
      else this.#rows.set(row.key, { ...row, modifyRevision: index, version: row.version + 1 });
    }
  }

  #transaction(steps: readonly TransactionStep[], index: number): unknown {
    const before = new Map(this.#rows);
    const rows: ReferenceRow[] = [];
    const errors: Omit<StepError, "message">[] = [];
    let token: number | undefined;
    for (const [position, one] of steps.entries()) {
      if (one.verb === "lock" && !this.#sessions.has(one.session))
        errors.push({ position, code: "invalid-session" });
      else if (!this.#allows(one)) errors.push({ position, code: "refused" });
      else rows.push(...this.#step(one, index));
      if (one.verb === "lock") token = this.#rows.get(one.key)?.acquiredAt;
    }
    if (errors.length === 0) return { rows, errors, token };
    this.#rows = before;
    return { rows: [], errors };
  }

  #allows({ verb, key, index, session }: TransactionStep): boolean {
    const row = this.#rows.get(key);
    switch (verb) {
      case "get":
        return row !== undefined;
      case "check-not-exists":
        return row === undefined;
      case "check-index":
        return row?.modifyRevision === index;
      case "cas":
        return (row?.modifyRevision ?? 0) === index;
      case "delete-cas":
        return row === undefined || row.modifyRevision === index;
      case "lock":
        return !this.#delayed.has(key) && (row?.session ?? session) === session;
      case "unlock":
        return row?.session === session;
      case "check-session":
        return row !== undefined && (row.session ?? "") === session;
      default:
        return true;
    }
  }

  /** Executes one operation of a transaction, and returns the rows that it adds to the response. */
  #step(one: TransactionStep, index: number): ReferenceRow[] {
    const { verb, key } = one;
    const found = this.#under(key).filter((row) => verb.endsWith("-tree") || row.key === key);
    if (verb === "get-or-empty" && found.length === 0) return [{ key, ...ABSENT }];
    if (verb.startsWith("get")) return found;
    if (verb.startsWith("delete")) {
      for (const row of found) this.#rows.delete(row.key);
      return [];
    }
    const shown = verb.startsWith("check") ? found : [this.#put(one, index, true)];
    return shown.map((row) => ({ ...row, value: ABSENT.value }));
  }

  #put(one: TransactionStep, index: number, skipsUnchanged: boolean): ReferenceRow {
    const { key, value, flags, exactFlags } = one;
    const before = this.#rows.get(key);
    const row: ReferenceRow = {
      key,
      value,
      flags,
      ...(exactFlags !== undefined && { flags: Number(exactFlags), exactFlags }),
      ...lockAfter(one, before ?? {}, index),
      createRevision: before?.createRevision ?? index,
      modifyRevision: index,
      version: (before?.version ?? 0) + 1,
    };
    if (skipsUnchanged && before !== undefined && contentOf(before) === contentOf(row)) return before;
    this.#rows.set(key, row);
    return row;
  }

  #under(prefix: string): ReferenceRow[] {
    return [...this.#rows.values()]
      .filter(({ key }) => key.startsWith(prefix))
      .sort((a, b) => (a.key < b.key ? -1 : 1));
  }
}

function lockAfter(
  one: TransactionStep,
  { session, lockIndex, acquiredAt }: ReferenceLock,
  index: number,
): ReferenceLock {
  if (one.verb === "unlock") return { lockIndex };
  if (one.verb !== "lock") return { session, acquiredAt };
  if (one.session === session) return { session, lockIndex, acquiredAt };
  return { session: one.session, lockIndex: (lockIndex ?? 0) + 1, acquiredAt: index };
}

function contentOf({ value, flags, exactFlags, session, lockIndex }: ReferenceRow): string {
  return JSON.stringify([[...value], flags, exactFlags, session, lockIndex]);
}

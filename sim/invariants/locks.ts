import type { LogIndex } from "../../shared/raft/types.ts";
import type { SessionTerms } from "../../shared/store/commands/session-command.ts";
import type { TransactionResult, TransactionStep } from "../../shared/store/commands/transaction.ts";
import { delayTimer } from "../../shared/store/locks/session-timers.ts";
import type { Stage } from "../checkers/history.ts";
import { readCommand } from "../workloads/locks/operation.ts";
import type { CommittedCommand } from "./committed-log.ts";

/** One session. Times are virtual milliseconds, which clock faults do not affect. */
interface SessionRecord extends SessionTerms {
  /** The time of the session's creation, or of its last acknowledged renewal. */
  renewedMs: number;
  /** When the session expired. Infinity if it has not. */
  expiredMs: number;
  hasEnded: boolean;
}

interface GrantedLock {
  readonly key: string;
  readonly session: string;
  readonly index: LogIndex;
  /** The fencing token. Absent until a result contains it. */
  token?: number;
}

/** The guarantees of locks. They are checked on the nodes' results, without a model of the store. */
export class LockInvariants {
  readonly #stage: Stage;
  readonly #sessions = new Map<string, SessionRecord>();
  /** This map and the next three are indexed by the lock's key. */
  readonly #held = new Map<string, GrantedLock>();
  readonly #highestToken = new Map<string, number>();
  readonly #delayedUntilMs = new Map<string, number>();
  readonly #lastAccepted = new Map<string, GrantedLock>();
  /** Granted locks, by the index of the entry whose result contained the token. */
  readonly #reported = new Map<LogIndex, GrantedLock>();
  /** The TTLs and lock-delays that have yet to end. */
  readonly timers = new Set<string>();

  constructor(stage: Stage) {
    this.#stage = stage;
  }

  /** Checks a committed command. Called in log order, when the first node applies the command. */
  applied(committed: CommittedCommand): void {
    const command = readCommand(committed);
    if (command.type === "transaction") this.#transaction(command.steps, committed);
    else if (command.type === "create") this.#create(command.session);
    else if (command.type === "destroy") this.#end(command.id, "destroyed");
    else if (command.type === "expire") for (const timer of command.timers) this.#end(timer, "expired");
  }

  /**
   * Records an acknowledged session renewal. `atMs` is when the request reached its node. The session must live for a whole
   * TTL from then, which also covers a client that counts from when it sent the request.
   */
  renewed(id: string, atMs: number): void {
    const life = this.#sessions.get(id)!;
    life.renewedMs = Math.max(life.renewedMs, atMs);
    this.#checkTtl(life);
  }

  /**
   * Simulates a lock holder that uses a resource with the fencing token from entry `index`. The resource rejects tokens
   * below the highest token that it has seen. Checks that the holder is rejected if and only if a later holder has already
   * used the resource.
   */
  usesResource(index: LogIndex): void {
    const own = this.#reported.get(index)!;
    const last = this.#lastAccepted.get(own.key) ?? own;
    const isAccepted = own.token! >= last.token!;
    const what = isAccepted ? "accepted" : "refused";
    this.#stage.counts.add(`locks: tokens ${what}`);
    if (isAccepted) this.#lastAccepted.set(own.key, own);
    if (isAccepted === own.index >= last.index) return;
    this.#stage.report(
      "tokens-fence",
      `a resource ${what} ${JSON.stringify(own)} after ${JSON.stringify(last)}`,
    );
  }

  #create(terms: SessionTerms): void {
    const times = { renewedMs: this.#stage.now(), expiredMs: Number.POSITIVE_INFINITY };
    this.#sessions.set(terms.id, { ...terms, ...times, hasEnded: false });
    if (terms.ttlMs > 0) this.timers.add(terms.id);
  }

  #end(timer: string, how: "destroyed" | "expired"): void {
    const { counts, now, shortestMs } = this.#stage;
    this.timers.delete(timer);
    const life = this.#sessions.get(timer);
    if (life === undefined || life.hasEnded) return;
    life.hasEnded = true;
    counts.add(`locks: sessions ${how}`);
    if (how === "expired") life.expiredMs = now();
    this.#checkTtl(life);
    for (const [key, { session }] of this.#held) {
      if (session !== life.id) continue;
      counts.add(`locks: keys ${life.behavior}d with their session`);
      this.#held.delete(key);
      if (life.lockDelayMs === 0) continue;
      this.#delayedUntilMs.set(key, now() + shortestMs(life.lockDelayMs));
      this.timers.add(delayTimer(life.id));
    }
  }

  #checkTtl({ id, ttlMs, renewedMs, expiredMs }: SessionRecord): void {
    if (expiredMs >= renewedMs + (ttlMs || Number.POSITIVE_INFINITY)) return;
    const times = `was made or renewed at ${renewedMs.toFixed(1)}, and expired at ${expiredMs.toFixed(1)}`;
    this.#stage.report("ttl-is-kept", `session ${id} with a TTL of ${ttlMs} ms ${times}`);
  }

  #transaction(steps: readonly TransactionStep[], { index, result }: CommittedCommand): void {
    const { errors, token = 0 } = result as Partial<TransactionResult>;
    if (errors?.length !== 0) return;
    let last: GrantedLock | undefined;
    for (const { verb, key, session } of steps) {
      if (verb === "lock") last = this.#acquire({ key, session, index });
      else if (verb === "delete-tree") this.#deleteUnder(key);
      else if (verb.startsWith("delete")) this.#held.delete(key);
      else if (verb === "unlock" && this.#held.get(key)?.session === session) this.#held.delete(key);
    }
    if (last !== undefined) this.#report(index, last, token);
  }

  #deleteUnder(prefix: string): void {
    for (const key of this.#held.keys()) if (key.startsWith(prefix)) this.#held.delete(key);
  }

  #acquire(next: GrantedLock): GrantedLock {
    const { counts, now, report } = this.#stage;
    const { key, session, index } = next;
    const held = this.#held.get(key);
    if (held?.session === session) {
      counts.add("locks: acquired again by the holder");
      return held;
    }
    const what = `entry ${index} gives ${key} to ${session}`;
    if (held !== undefined) report("one-session-per-key", `${what}, while ${held.session} holds it`);
    const earlyMs = (this.#delayedUntilMs.get(key) ?? 0) - now();
    if (earlyMs > 0) report("lock-delay-is-kept", `${what}, ${earlyMs.toFixed(1)} ms too early`);
    counts.add(this.#delayedUntilMs.delete(key) ? "locks: acquired after a lock-delay" : "locks: acquired");
    this.#held.set(key, next);
    return next;
  }

  #report(index: LogIndex, acquisition: GrantedLock, token: number): void {
    const { key, token: known } = acquisition;
    const highest = this.#highestToken.get(key) ?? 0;
    if (known === undefined ? token <= highest : token !== known) {
      const whom = known === undefined ? "a new holder" : "the same holder";
      this.#stage.report(
        "tokens-rise",
        `entry ${index} gives ${whom} of ${key} token ${token}, after ${highest}`,
      );
    }
    acquisition.token = token;
    this.#highestToken.set(key, token);
    this.#reported.set(index, acquisition);
  }
}

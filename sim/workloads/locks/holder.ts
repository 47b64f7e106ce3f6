import type { LogIndex } from "../../../shared/raft/types.ts";
import type { SessionTerms } from "../../../shared/store/commands/session-command.ts";
import type { TransactionResult } from "../../../shared/store/commands/transaction.ts";
import type { Outcome, Stage } from "../../checkers/history.ts";
import type { Random } from "../../random.ts";
import type { LockLoad } from "./load.ts";
import type { LockRequest } from "./operation.ts";
import { step, transaction } from "./operation.ts";

/** The shortest leader pause that is worth injecting. During a shorter pause a new leader is seldom elected. */
const ELECTION_MS = 400;

/**
 * A client that makes a session, renews it, and works under a lock. It is careless on purpose: it assumes that it holds the
 * lock until a response says otherwise, however old its last renewal is.
 */
export class Holder {
  /** The lock that the client believes it holds. `index` is the entry that issued its token. */
  lock: { readonly key: string; readonly index: LogIndex } | null = null;
  #session: SessionTerms | null = null;
  #renewAtMs = 0;
  /** The node that sent the last response. It usually gets the next request too, so it is the node to pause before a renewal. */
  #node = "";
  readonly #load: LockLoad;
  readonly #stage: Stage;

  constructor(load: LockLoad, stage: Stage) {
    this.#load = load;
    this.#stage = stage;
  }

  next(random: Random): LockRequest {
    // Only a session with a TTL is abandoned: any other would keep its keys for the rest of the run.
    if (this.#session?.ttlMs && random.chance(0.02)) {
      this.#stage.counts.add("locks: sessions abandoned");
      this.#begin(null);
    }
    if (this.#session === null) return { type: "create", session: this.#load.session(random) };
    const { id } = this.#session;
    if (this.#stage.now() >= this.#renewAtMs || random.chance(0.2)) return this.#renew(this.#session, random);
    if (random.chance(0.04)) return { type: "destroy", id };
    const key = this.lock?.key ?? this.#load.lockKey(random);
    const own = { session: id, value: this.#load.value(random) };
    if (this.lock === null || random.chance(0.15)) return transaction(step("lock", key, own));
    if (random.chance(0.3)) return transaction(step("unlock", key, own));
    return transaction(step("check-session", key, own), step("set", "data/1", { value: own.value }));
  }

  /**
   * Returns a session renewal. Sometimes also pauses the leader, so that the leader is deposed and resumes at about the time
   * when the session expires. Random faults seldom produce that case.
   */
  #renew({ id, ttlMs }: SessionTerms, random: Random): LockRequest {
    const { counts, pauseLeader } = this.#stage;
    if (ttlMs > ELECTION_MS && random.chance(0.3) && pauseLeader(this.#node, ttlMs * random.between(1, 1.6)))
      counts.add("locks: leaders paused beyond a TTL");
    return { type: "renew", id };
  }

  /** The holder sometimes pauses for longer than its TTL, mostly while it holds the lock. */
  pauseMs(random: Random): number {
    const ttlMs = this.#session?.ttlMs ?? 0;
    if (ttlMs === 0 || !random.chance(this.lock === null ? 0.005 : 0.06)) return 0;
    this.#stage.counts.add("locks: holders paused beyond their TTL");
    return random.between(ttlMs, 4 * ttlMs);
  }

  heard(request: LockRequest, { result, index }: Outcome & { type: "ok" }, node: string): void {
    this.#node = node;
    if (request.type === "transaction") {
      const { verb, key } = request.steps[0]!;
      if ((result as TransactionResult).errors.length > 0 || verb === "unlock") this.lock = null;
      else if (verb === "lock") this.lock = { key, index: index! };
      return;
    }
    if (request.type === "create") this.#begin(request.session);
    else if (request.type === "destroy" || result === false) this.#begin(null);
    this.#renewAtMs = this.#stage.now() + (this.#session?.ttlMs || Number.POSITIVE_INFINITY) / 2;
  }

  #begin(session: SessionTerms | null): void {
    this.#session = session;
    this.lock = null;
  }
}

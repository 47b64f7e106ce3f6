import type { SessionTerms } from "../../../shared/store/commands/session-command.ts";
import type { TransactionResult, TransactionStep } from "../../../shared/store/commands/transaction.ts";
import { isRead, VERBS } from "../../../shared/store/commands/transaction.ts";
import { parseFlags } from "../../../shared/store/keys/flags.ts";
import type { StoredKey } from "../../../shared/store/keys/stored-key.ts";
import type { Random } from "../../random.ts";
import type { LockRequest } from "./operation.ts";
import { step, transaction } from "./operation.ts";

const DATA = ["data/1", "data/2", "data/3"];
const LOCKS = ["lock/1", "lock/2"];
/**
 * Keys that are seldom locked. Their values stay unchanged long after their sessions end, which tests that log compaction
 * preserves such values.
 */
const RARE_LOCKS = ["rare/1", "rare/2", "rare/3", "rare/4"];
const READS = VERBS.filter((verb) => isRead(step(verb, "")));
const FLAGS = ["7", "18446744073709551614", "18446744073709551615"].map((text) => parseFlags(text)!);

/**
 * Generates random sessions, and the requests of the clients that hold no lock. Their transactions use all verbs, and also
 * touch locked keys.
 */
export class LockLoad {
  readonly #maxTtlMs: number;
  /**
   * The fraction of sessions without a TTL. It is high in some runs, because only a cluster without TTLs can quiesce and
   * have its nodes evicted.
   */
  readonly #shareWithoutTtl: number;
  #sessions = 0;
  #values = 0;
  /** The last observed state of each key. Conditions are built from it, so that some conditional writes succeed. */
  readonly #seen = new Map<string, StoredKey>();

  /** The TTLs are far shorter than the HTTP API allows, so that injected faults and pauses in the load can outlast them. */
  constructor(random: Random) {
    this.#maxTtlMs = random.pick([300, 1200, 2500]);
    this.#shareWithoutTtl = random.chance(0.3) ? 0.8 : 0.1;
  }

  session(random: Random): SessionTerms {
    const ttlMs = random.chance(this.#shareWithoutTtl) ? 0 : random.int(100, this.#maxTtlMs);
    return {
      id: sessionId(++this.#sessions),
      name: "",
      node: "",
      owner: "",
      ttl: `${ttlMs}ms`,
      ttlMs,
      lockDelayMs: random.chance(0.4) ? 0 : random.int(1, this.#maxTtlMs),
      behavior: random.chance(0.3) ? "delete" : "release",
    };
  }

  lockKey(random: Random): string {
    return random.pick(random.chance(0.05) ? RARE_LOCKS : LOCKS);
  }

  /** Draws a value. One value is repeated often, to test that a put of the current value changes nothing. */
  value(random: Random): string {
    return random.chance(0.4) ? "same" : `v${++this.#values}`;
  }

  next(random: Random): LockRequest {
    const luck = random.float();
    if (luck < 0.04) return { type: luck < 0.01 ? "destroy" : "renew", id: this.#recentSession(random) };
    if (luck < 0.1) return { type: "list" };
    if (luck < 0.2) return { type: "set", key: this.#key(random), value: this.value(random) };
    const verbs = luck < 0.45 ? READS : VERBS;
    return transaction(
      ...Array.from({ length: random.int(1, 4) }, () => this.#step(random.pick(verbs), random)),
    );
  }

  heard({ rows }: TransactionResult): void {
    for (const row of rows) this.#seen.set(row.key, row);
  }

  #recentSession(random: Random): string {
    return sessionId(Math.max(0, this.#sessions - random.int(0, 3)));
  }

  #key(random: Random): string {
    return random.pick(random.chance(0.15) ? LOCKS : DATA);
  }

  #step(verb: TransactionStep["verb"], random: Random): TransactionStep {
    const key = this.#key(random);
    const prefix = key.slice(0, -1);
    if (verb === "get-tree") return step(verb, random.pick(["", prefix]));
    if (verb === "delete-tree") return step(verb, prefix);
    const seen = random.chance(0.8) ? this.#seen.get(key) : undefined;
    return step(verb, key, {
      value: this.value(random),
      ...(/cas|index/.test(verb) && { index: seen?.modifyRevision ?? 0 }),
      ...(/lock|session/.test(verb) && { session: seen?.session ?? this.#recentSession(random) }),
      ...(random.chance(0.2) && random.pick(FLAGS)),
    });
  }
}

function sessionId(number: number): string {
  return `00000000-0000-0000-0000-${String(number).padStart(12, "0")}`;
}

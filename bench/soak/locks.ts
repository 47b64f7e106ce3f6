import { randomInt } from "node:crypto";
import type { Holder } from "./checks.ts";
import { LockLedger } from "./checks.ts";
import type { SoakClient } from "./client.ts";
import { pause } from "./client.ts";

const LOCKS = 3;
const CONTENDERS = 6;
/** The shortest that a session may have. */
const TTL_MS = 10_000;
const HOLD_MS = 400;
const ATTEMPTS_PER_SESSION = 6;
/** One holder in so many never releases its lock. The lock is then blocked for two TTLs. */
const ABANDONED_ONE_IN = 100;

async function createSession(client: SoakClient, behavior: "release" | "delete"): Promise<string | null> {
  const body = JSON.stringify({ TTL: `${TTL_MS}ms`, LockDelay: "1s", Behavior: behavior });
  const reply = await client.call("session", { method: "PUT", path: "/v1/session/create", body });
  return reply && (JSON.parse(reply.text) as { ID: string }).ID;
}

/** Puts a key with a new name, which the cluster deletes when its session expires. */
export async function putExpiringKey(client: SoakClient): Promise<void> {
  const session = await createSession(client, "delete");
  if (session === null) return;
  await client.call("expiring key", { method: "PUT", path: `/v1/kv/expiring/${session}?acquire=${session}` });
}

/** Clients that compete for a few locks, with one session after another. */
export class Contenders {
  readonly #client: SoakClient;
  readonly #signal: AbortSignal;
  readonly #ledger = new LockLedger();

  constructor(client: SoakClient, signal: AbortSignal) {
    this.#client = client;
    this.#signal = signal;
  }

  /** Resolves after the signal has fired. */
  async run(): Promise<void> {
    await Promise.all(Array.from({ length: CONTENDERS }, (_, at) => this.#contend(`locks/${at % LOCKS}`)));
  }

  async #contend(lock: string): Promise<void> {
    while (!this.#signal.aborted) {
      const session = await createSession(this.#client, "release");
      if (session !== null) await this.#useSession(lock, session);
      await pause(HOLD_MS, this.#signal);
    }
  }

  async #useSession(lock: string, session: string): Promise<void> {
    for (let attempt = 0; attempt < ATTEMPTS_PER_SESSION && !this.#signal.aborted; attempt++) {
      const outcome = await this.#attempt(lock, session);
      if (outcome === "abandoned") return;
      // A release without an answer may take effect after the session's next acquisition.
      if (outcome === "failed") break;
      await pause(randomInt(HOLD_MS), this.#signal);
    }
    await this.#put("session", `/v1/session/destroy/${session}`);
  }

  async #attempt(lock: string, session: string): Promise<"done" | "failed" | "abandoned"> {
    const holdsUntil = performance.now() + TTL_MS;
    if ((await this.#put("renew", `/v1/session/renew/${session}`)) === null) return "failed";
    const reply = await this.#put("acquire", `/v1/kv/${lock}?acquire=${session}`);
    if (reply === null) return "failed";
    if (reply.text.trim() !== "true") return "done";

    const holder: Holder = { session, token: Number(reply.headers["raft-lock-token"]), holdsUntil };
    this.#client.record.checked.locks++;
    this.#client.report(this.#ledger.acquire(lock, holder, performance.now()));
    if (randomInt(ABANDONED_ONE_IN) === 0) return "abandoned";
    await pause(HOLD_MS, this.#signal);
    holder.holdsUntil = 0;
    return (await this.#put("release", `/v1/kv/${lock}?release=${session}`)) === null ? "failed" : "done";
  }

  #put(kind: string, path: string): ReturnType<SoakClient["call"]> {
    return this.#client.call(kind, { method: "PUT", path });
  }
}

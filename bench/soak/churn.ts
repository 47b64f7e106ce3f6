import { randomBytes, randomUUID } from "node:crypto";
import { Agent } from "node:http";
import { connect } from "node:net";
import type { Random } from "../../sim/random.ts";
import type { Cluster } from "../../test/support/process/cluster.ts";
import type { CallOptions } from "../../test/support/process/http.ts";
import { call } from "../../test/support/process/http.ts";
import type { ProcessNode } from "../../test/support/process/node.ts";

const EVERY_MS = 200;
const SET_KEYS = 80;
/**
 * Idle connections are limited, because the client opens many while a node stalls. If they all stayed open, they would look
 * like a descriptor leak.
 */
const MAX_IDLE_CONNECTIONS = 2;

/**
 * A background load that exercises the resources that a node could leak. It runs alongside the clients of the
 * linearizability check, and keeps little live data.
 */
export class Churn implements Disposable {
  readonly #agent = new Agent({ keepAlive: true, maxFreeSockets: MAX_IDLE_CONNECTIONS });
  readonly #timer: NodeJS.Timeout;
  /** Successes minus failures, for each kind of request. */
  readonly #balances = new Map<string, number>();

  constructor(cluster: Cluster, random: Random) {
    const kinds: Record<string, (node: ProcessNode) => Promise<unknown>> = {
      "new keys": (node) => this.#putAndDelete(node),
      "expiring lock": (node) => this.#abandonLock(node),
      "abandoned watch": (node) => this.#abandonWatch(node),
      "half a request": hangUp,
      monitoring: ({ url }) => this.#call(`${url}${random.pick(["/metrics", "/v1/observe"])}`),
    };
    this.#timer = setInterval(() => {
      for (const [kind, send] of Object.entries(kinds)) {
        const count = (step: number) => this.#balances.set(kind, (this.#balances.get(kind) ?? 0) + step);
        void send(random.pick(cluster.nodes)).then(
          () => count(1),
          () => count(-1),
        );
      }
    }, EVERY_MS);
  }

  /** Returns the kinds of request that failed more often than they succeeded. The run has not really tested these kinds. */
  failingKinds(): string[] {
    return [...this.#balances].flatMap(([kind, balance]) => (balance < 0 ? [kind] : []));
  }

  async #putAndDelete({ url }: ProcessNode): Promise<void> {
    const value = randomBytes(128).toString("hex");
    const ops = Array.from({ length: SET_KEYS }, () => ({ put: `passing/${randomUUID()}`, value }));
    await this.#call(`${url}/v1/kv`, { body: JSON.stringify({ ops }) });
    await this.#call(`${url}/v1/kv/passing/?recurse`, { method: "DELETE" });
  }

  async #abandonLock({ url }: ProcessNode): Promise<void> {
    const body = JSON.stringify({ TTL: "10s", LockDelay: "1s", Behavior: "delete" });
    const created = await this.#call(`${url}/v1/session/create`, { method: "PUT", body });
    const { ID } = JSON.parse(created) as { ID: string };
    await this.#call(`${url}/v1/session/renew/${ID}`, { method: "PUT" });
    await this.#call(`${url}/v1/kv/expiring/${ID}?acquire=${ID}`, { method: "PUT" });
  }

  /** Starts a blocking read of a key that never exists, and disconnects long before the read times out. */
  async #abandonWatch({ url }: ProcessNode): Promise<void> {
    const key = `${url}/v1/kv/absent/${randomUUID()}`;
    const { status, headers } = await call(key);
    if (status !== 404) throw new Error(`HTTP ${status}`);
    await call(`${key}?index=${headers["x-consul-index"]}&wait=10m`, { timeoutMs: 1000 }).catch(() => {});
  }

  async #call(url: string, options: CallOptions = {}): Promise<string> {
    const { status, text } = await call(url, { ...options, agent: this.#agent });
    if (status !== 200) throw new Error(`HTTP ${status}`);
    return text;
  }

  [Symbol.dispose](): void {
    clearInterval(this.#timer);
    this.#agent.destroy();
  }
}

/** Closes a connection in the middle of a request's body. */
function hangUp({ port }: ProcessNode): Promise<unknown> {
  return new Promise((resolve, reject) => {
    const socket = connect(port, "127.0.0.1").on("error", reject).on("close", resolve);
    const half = "PUT /v1/kv/never HTTP/1.1\r\nhost: 127.0.0.1\r\ncontent-length: 8\r\n\r\nhalf";
    socket.write(half, () => socket.destroy());
  });
}

import { randomInt, randomUUID } from "node:crypto";
import { connect } from "node:net";
import { quantiles } from "../figures.ts";
import type { Reply, SoakClient } from "./client.ts";
import { pause } from "./client.ts";
import { anyKey, anyPrefix, CheckedKeys, PassingKeys } from "./keys.ts";
import { Contenders, putExpiringKey } from "./locks.ts";
import { WATCHERS } from "./record.ts";

/** With so many requests unanswered, further ones count as failed. */
const MOST_OPEN = 2000;
const RETRY_MS = 200;
const LONGEST_ABANDON_MS = 4000;
/** It has no common divisor with 100, so it spreads each kind of request over the hundred. */
const MIX_STRIDE = 37;

type Timed = "put" | "read";
type Operation = (dueAt: number) => Promise<unknown>;

/** All clients of a long run. */
export class Workload {
  readonly keys: CheckedKeys;
  readonly #client: SoakClient;
  readonly #signal: AbortSignal;
  readonly #latenciesMs: Record<Timed, number[]> = { put: [], read: [] };

  /** The clients send no more requests after `signal` has fired. */
  constructor(client: SoakClient, signal: AbortSignal) {
    this.keys = new CheckedKeys(client);
    this.#client = client;
    this.#signal = signal;
  }

  /** Resolves when the last request has ended. */
  async run(rate: number): Promise<void> {
    const watch = [() => this.#watchKey(), () => this.#watchPrefix(), () => this.#abandonWatches()];
    await Promise.all([
      this.#sendAtRate(rate),
      new Contenders(this.#client, this.#signal).run(),
      ...Array.from({ length: WATCHERS }, (_, at) => watch[at % watch.length]!()),
    ]);
  }

  /** The p99 of the requests that ended since the last call. null: none did. */
  takeP99Ms(kind: Timed): number | null {
    const latencies = this.#latenciesMs[kind].splice(0);
    return latencies.length === 0 ? null : Number(quantiles(latencies, 0.99)[0]!.toFixed(2));
  }

  /** A hundred operations. */
  #mix(): Operation[] {
    const [client, keys, passing] = [this.#client, this.keys, new PassingKeys(this.#client)];
    const shares: [percent: number, operation: Operation][] = [
      [35, this.#timed("put", () => keys.put())],
      [35, this.#timed("read", () => keys.read("read", anyKey()))],
      [3, () => keys.batch()],
      [4, () => keys.delete()],
      [5, () => passing.putSet()],
      [5, () => passing.deleteSets()],
      [1, () => putExpiringKey(client)],
      [3, () => client.call("list", { path: `/v1/kv/${anyPrefix()}?recurse` })],
      [5, () => keys.read("read on a new connection", anyKey(), "", true)],
      [1, () => this.#hangUp()],
      [2, () => client.call("page", { path: "/v1/observe" })],
      [1, () => client.call("metrics", { path: "/metrics" })],
    ];
    return shares.flatMap(([percent, operation]) => Array<Operation>(percent).fill(operation));
  }

  #timed(kind: Timed, send: () => Promise<unknown>): Operation {
    return async (dueAt) => {
      await send();
      this.#latenciesMs[kind].push(performance.now() - dueAt);
    };
  }

  /** An open loop: each request is sent when it is due, however many are unanswered. */
  async #sendAtRate(rate: number): Promise<void> {
    const mix = this.#mix();
    const open = new Set<Promise<unknown>>();
    const begunAt = performance.now();
    for (let number = 0; !this.#signal.aborted; number++) {
      const dueAt = begunAt + (1000 * number) / rate;
      // A timer may fire early, by less than a millisecond.
      while (performance.now() < dueAt && !this.#signal.aborted) {
        await pause(Math.ceil(dueAt - performance.now()), this.#signal);
      }
      if (open.size >= MOST_OPEN) {
        this.#client.countFailure("not sent");
        continue;
      }
      const sent = mix[(number * MIX_STRIDE) % mix.length]!(dueAt).finally(() => open.delete(sent));
      open.add(sent);
    }
    await Promise.all(open);
  }

  /** Closes a connection in the middle of a request's body. */
  #hangUp(): Promise<void> {
    const { ports } = this.#client;
    return new Promise((resolve) => {
      const socket = connect(ports[randomInt(ports.length)]!, "127.0.0.1");
      const half = "PUT /v1/kv/never HTTP/1.1\r\nhost: 127.0.0.1\r\ncontent-length: 8\r\n\r\nhalf";
      // A node that is down refuses the connection.
      socket.on("error", () => {}).on("close", () => resolve());
      socket.write(half, () => socket.destroy());
    });
  }

  #watchKey(): Promise<void> {
    const key = anyKey();
    return this.#watch((query) => this.keys.read("watch a key", key, query));
  }

  #watchPrefix(): Promise<void> {
    const prefix = anyPrefix();
    return this.#watch((query) =>
      this.#client.call("watch a prefix", { path: `/v1/kv/${prefix}?keys${query}` }),
    );
  }

  async #watch(read: (query: string) => Promise<Reply | null>): Promise<void> {
    for (let index = "0"; !this.#signal.aborted; ) {
      const reply = await read(`&index=${index}&wait=5s`);
      if (reply === null) await pause(RETRY_MS, this.#signal);
      else index = String(reply.headers["x-consul-index"]);
    }
  }

  /** Waits for keys and prefixes that never exist, and hangs up long before the wait is over. */
  async #abandonWatches(): Promise<void> {
    while (!this.#signal.aborted) {
      const path = `/v1/kv/absent/${randomUUID()}?${randomInt(2) === 0 ? "raw" : "recurse"}`;
      const first = await this.#client.call("read an absent key", { path });
      if (first !== null) {
        await this.#client.call("abandoned watch", {
          path: `${path}&index=${first.headers["x-consul-index"]}&wait=10m`,
          abandonMs: randomInt(LONGEST_ABANDON_MS),
        });
      }
      await pause(RETRY_MS, this.#signal);
    }
  }
}

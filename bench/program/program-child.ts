import { randomBytes, randomInt } from "node:crypto";
import { subscribe } from "node:diagnostics_channel";
import type { Socket } from "node:net";
import { setTimeout as sleep } from "node:timers/promises";
import { rootCertificates } from "node:tls";
import { answerCalls } from "../support/child.ts";
import { clientOfPackage } from "../systems/clusters.ts";
import { KEY_COUNT, keyOf, VALUE_BYTES } from "../systems/requests.ts";
import { ZOOKEEPER_CALLS } from "../systems/zookeeper-calls.ts";
import { ZooKeeperConnection } from "../systems/zookeeper-connection.ts";

/** The Node program. It has a process of its own, so that its CPU time and connections are the client's alone. */

export type Target =
  | { readonly library: "raft-lite"; readonly urls: readonly string[]; readonly checkout: string }
  | { readonly library: "etcd3" | "zookeeper"; readonly urls: readonly string[]; readonly leader: number };

export type Step = "put" | "get" | "lock";

interface Calls {
  put(key: string, value: string): Promise<unknown>;
  get?(key: string): Promise<unknown>;
  lock?(name: string): Promise<{ release(): Promise<unknown> }>;
  /** Resolves when the watch is established. `onChange` is called for each later change. */
  watch(key: string): Promise<unknown>;
}

const OPENERS = 32;
/** An etcd3 client creates one watch at a time, so a single client would be far slower. */
const ETCD_CLIENTS = 10;
const TEXT = randomBytes(VALUE_BYTES).toString("base64");

let target: Target;
let client: Calls;
let serial = 0;
let onChange = (): void => {};
let connections = 0;
subscribe("net.client.socket", (message) => {
  connections++;
  (message as { socket: Socket }).socket.once("close", () => connections--);
});

/** With `isApart`, the client has its own connections to all members, like another program's. */
async function open(isApart: boolean): Promise<Calls> {
  if (target.library === "raft-lite") {
    // Only clients with the same `ca` share their connections.
    const ca = isApart ? rootCertificates[0] + "\n".repeat(++serial) : undefined;
    const own = await clientOfPackage(target.checkout, target.urls, ca);
    return {
      put: (key, value) => own.put(key, value),
      get: (key) => own.get(key),
      lock: (name) => own.lock(name),
      async watch(key) {
        const states = own.watch(key);
        await states.next();
        void (async () => {
          while (!(await states.next()).done) onChange();
        })();
      },
    };
  }
  const leaderUrl = target.urls[target.leader]!;
  if (target.library === "zookeeper") {
    const connection = new ZooKeeperConnection(Number(new URL(leaderUrl).port));
    // The connection sends no pings of its own.
    setInterval(() => connection.ask(ZOOKEEPER_CALLS.readLocally("")), 10_000);
    return {
      put: (key, value) => connection.ask(ZOOKEEPER_CALLS.put({ key, value })),
      watch: (key) => connection.ask(ZOOKEEPER_CALLS.readAndWatch(key)),
    };
  }
  const { Etcd3 } = await import("etcd3");
  const grpcOptions = { "grpc.enable_http_proxy": 0, "grpc.use_local_subchannel_pool": 1 };
  const own = new Etcd3({ hosts: isApart ? [...target.urls] : [leaderUrl], grpcOptions });
  return {
    put: (key, value) => own.put(key).value(value).exec(),
    get: (key) => own.get(key).buffer(),
    lock: (name) => own.lock(name).acquire(),
    watch: async (key) => (await own.watch().key(key).create()).on("data", () => onChange()),
  };
}

function newValue(): string {
  return `${serial++}${TEXT}`.slice(0, VALUE_BYTES);
}

const STEPS: Readonly<Record<Step, () => Promise<unknown>>> = {
  put: () => client.put(keyOf(randomInt(KEY_COUNT)), newValue()),
  async get() {
    if ((await client.get!(keyOf(randomInt(KEY_COUNT)))) === null) throw new Error("a key is missing");
  },
  lock: async () => (await client.lock!("lock")).release(),
};

async function inLoops(
  loops: number,
  count: number,
  step: (number: number) => Promise<unknown>,
): Promise<void> {
  const numbers = Array(count).keys();
  const loop = async (): Promise<void> => {
    for (const number of numbers) await step(number);
  };
  await Promise.all(Array.from({ length: loops }, loop));
}

export const program = {
  async start(given: Target): Promise<void> {
    target = given;
    client = await open(false);
  },
  fill: (): Promise<void> => inLoops(64, KEY_COUNT, (number) => client.put(keyOf(number), newValue())),
  /** Repeats the step in each caller for `ms`. */
  async loop(step: Step, callers: number, ms: number): Promise<{ count: number; elapsedMs: number }> {
    const startedAt = performance.now();
    let count = 0;
    await inLoops(callers, callers, async () => {
      for (; performance.now() < startedAt + ms; count++) await STEPS[step]();
    });
    return { count, elapsedMs: performance.now() - startedAt };
  },
  async openWatches(count: number): Promise<{ elapsedMs: number; connections: number }> {
    const apart = Array.from({ length: target.library === "etcd3" ? ETCD_CLIENTS : 0 }, () => open(true));
    const clients = apart.length > 0 ? await Promise.all(apart) : [client];
    const startedAt = performance.now();
    await inLoops(OPENERS, count, (number) => clients[number % clients.length]!.watch(keyOf(number)));
    return { elapsedMs: performance.now() - startedAt, connections };
  },
  addWatchers: (count: number): Promise<void> =>
    inLoops(8, count, async () => (await open(true)).watch("watched")),
  /** Changes the watched key `count` times, each time after all watchers have seen the last change. */
  async change(count: number, watchers: number): Promise<void> {
    for (let change = 0; change < count; change++) {
      const { promise: seen, resolve } = Promise.withResolvers<void>();
      let left = watchers;
      onChange = () => --left === 0 && resolve();
      await Promise.all([seen, client.put("watched", newValue())]);
      await sleep(10);
    }
  },
};
answerCalls(program);

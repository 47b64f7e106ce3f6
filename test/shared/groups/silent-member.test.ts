import { describe, expect, test, vi } from "vitest";
import { connect, createClient, watch } from "../../../exports/client.ts";
import { createRaftGroups, createRaftObject, createRaftWorker } from "../../../exports/worker.ts";
import type { Client } from "../../../shared/client/client.ts";
import { till } from "../../support/remote-object.ts";
import { pause, VirtualPlatform } from "../../support/virtual/platform.ts";

/** Every public call, with default options, while one member of a group or of a Worker's cluster is silent. */

class Base {}
const groupsOf = ({ env }: VirtualPlatform) =>
  createRaftGroups(Base, { env, machine: till, alarm: () => undefined });

/** What a call works with. The store has the key `key` with the value 1, and the object's count is 1. */
interface Scene {
  readonly client: Client;
  readonly remote: ReturnType<typeof connect<typeof till>>;
  readonly groups: () => ReturnType<typeof groupsOf>;
  readonly fetch: (path: string, init?: RequestInit) => Promise<Response>;
  /** Returns the body of a GET. In a cluster, split votes can outlast it, so it is repeated until the others have a leader. */
  readonly read: (path: string) => Promise<string>;
  /** Begins the silence. A call that uses `before` starts earlier, and does this itself. */
  readonly silence: () => Promise<void>;
}

interface Call {
  readonly run: (scene: Scene) => Promise<unknown>;
  readonly result: unknown;
  readonly isForObject?: true;
  readonly isForGroups?: true;
  /** The call has writes without an idempotency key. In a cluster, their retries must reach the same isolate. */
  readonly isUnkeyed?: true;
  readonly startsBefore?: true;
}

const store = (run: (client: Client) => Promise<unknown>, result: unknown): Call => ({
  run: ({ client }) => run(client),
  result,
});
const unkeyed = (call: Call): Call => ({ ...call, isUnkeyed: true });
const handle = (run: (groups: ReturnType<Scene["groups"]>) => Promise<unknown>, result: unknown): Call => ({
  run: ({ groups }) => run(groups()),
  result,
  isForObject: true,
  isForGroups: true,
});
const OK = expect.objectContaining({ ok: true });
const KEY = expect.objectContaining({ key: "key" });

async function isFree(client: Client): Promise<boolean> {
  const lock = await client.tryLock("job");
  await lock?.release();
  return lock !== null;
}

async function first<Item>(items: AsyncIterable<Item>): Promise<Item | undefined> {
  for await (const item of items) return item;
  return undefined;
}

const CALLS: Record<string, Call> = {
  get: store((c) => c.get("key"), KEY),
  "stale get": store((c) => c.get("key", { stale: true }), KEY),
  list: store((c) => c.list(""), [KEY]),
  scan: store((c) => first(c.scan("")), KEY),
  keys: store((c) => c.keys(""), ["key"]),
  changes: store(async (c) => JSON.stringify(await first(c.changes(""))), expect.stringContaining('"key"')),
  "read-only txn": store(async (c) => (await c.txn([{ verb: "get", key: "key" }])).entries, [KEY]),
  "read by command": store(async (c) => (await c.command("GET key")).result, "1"),
  put: store((c) => c.put("new", "1", { cas: 0 }), OK),
  delete: store((c) => c.delete("key"), OK),
  deleteAll: store((c) => c.deleteAll("k"), OK),
  batch: store((c) => c.batch([{ put: "new", value: "1" }]), OK),
  txn: store((c) => c.txn([{ verb: "cas", key: "new", value: "1", index: 0 }]), OK),
  update: store(async (c) => (await c.update("key", (entry) => `${entry?.text()}+`))?.text(), "1+"),
  command: store((c) => c.command("CAS key 1 2"), expect.objectContaining({ result: true })),
  status: store(async (c) => (await c.status()).raft.clusterSize, 3),
  health: store(async (c) => (await c.health()).node, expect.stringMatching(/^[ABC]$/)),
  leader: store((c) => c.leader(), expect.stringMatching(/[ABC]$/)),
  members: store(async (c) => (await c.members()).length, 3),
  tryLock: unkeyed(store(async (c) => [await isFree(c), await isFree(c)], [true, true])),
  lock: unkeyed(store(async (c) => (await c.lock("job")).release().then(() => isFree(c)), true)),
  elect: unkeyed(
    store(async (c) => [await c.elect("job", async () => "led"), await isFree(c)], ["led", true]),
  ),
  register: unkeyed(
    store(async (c) => (await c.register("me", "1")).release().then(() => c.get("me")), null),
  ),
  "release of an earlier lock": unkeyed({
    startsBefore: true,
    async run({ client, silence }) {
      const lock = await client.lock("job");
      await silence();
      await lock.release();
      return await isFree(client);
    },
    result: true,
  }),
  "release of an earlier registration": unkeyed({
    startsBefore: true,
    async run({ client, silence }) {
      const registration = await client.register("me", "1");
      await silence();
      await registration.release();
      return await client.get("me");
    },
    result: null,
  }),
  "holding a lock, and passing it to a waiter": {
    isForGroups: true,
    startsBefore: true,
    async run({ client, silence }) {
      const lock = await client.lock("job");
      const waiter = client.lock("job");
      await silence();
      await pause(25_000);
      const wasLost = lock.lost.aborted;
      await lock.release();
      await (await waiter).release();
      return [wasLost, await isFree(client)];
    },
    result: [false, true],
  },
  watch: {
    startsBefore: true,
    async run({ client, silence }) {
      const states = client.watch("key");
      await states.next();
      const next = first(states);
      await silence();
      await client.put("key", "2");
      return (await next)?.entry?.text();
    },
    result: "2",
  },
  "GET by HTTP": { run: ({ read }) => read("/v1/kv/key?raw"), result: "1" },
  backup: { run: ({ read }) => read("/v1/backup"), result: expect.stringContaining("key") },
  "PUT by HTTP": {
    isForGroups: true,
    run: async ({ fetch }) => (await fetch("/v1/kv/new?cas=0", { method: "PUT", body: "1" })).json(),
    result: true,
  },
  execute: { ...store(async (c) => (await c.execute(till.commands.add(1))).result, 2), isForObject: true },
  "remote command": {
    isForObject: true,
    run: async ({ remote }) => [await remote.add(1), await remote.count()],
    result: [2, 2],
  },
  "remote read": { isForObject: true, run: ({ remote }) => remote.count(), result: 1 },
  "remote watch": { isForObject: true, run: ({ remote }) => first(watch(remote, "count")), result: 1 },
  "handle's command": handle((groups) => groups.getByName("room").add(1), 2),
  "handle's read": handle((groups) => groups.getByName("room").count(), 1),
  "first command of a group": handle((groups) => groups.getByName("new").add(1), 1),
  "read of an empty group": handle((groups) => groups.getByName("new").count(), 0),
  "deletion of a group": handle(
    (groups) => groups.delete("room").then(() => groups.getByName("room").count()),
    0,
  ),
  "export and import": handle(
    async (groups) => {
      const text = await groups.export("room");
      await groups.getByName("room").add(1);
      for (const name of ["room", "new"]) await groups.import(name, text);
      return [await groups.getByName("room").count(), await groups.getByName("new").count()];
    },
    [1, 1],
  ),
  runAlarm: handle((groups) => groups.runAlarm("room"), false),
};

/** Returns a function that creates the Worker anew, as a new isolate does. */
function deploy(platform: VirtualPlatform, host: string, isForObject = false) {
  const { env } = platform;
  if (host === "group") {
    const create = () => (isForObject ? groupsOf(platform) : createRaftGroups(Base, { env }));
    platform.Class = create().Member;
    return create;
  }
  platform.Class = isForObject
    ? createRaftObject(Base, { stateMachine: () => till.create() })
    : createRaftObject(Base);
  return () => {
    const worker = createRaftWorker({ path: "/g/room" });
    return { fetch: (request: Request) => worker.fetch(request, env) };
  };
}

const loggedBesides = (member: string): string[] =>
  vi.mocked(console.log).mock.calls.flatMap(([line]) => (line.startsWith(`[Node ${member}`) ? [] : line));

function hasSplitVote(lines: string[]): boolean {
  const terms = lines.flatMap((line) => /Candidate \(term \d+/.exec(line) ?? []);
  return new Set(terms).size < terms.length;
}

const SITUATIONS = ["group", "cluster"].flatMap((host) =>
  ["A", "B", "C"].flatMap((member) =>
    ["warm", "new"].flatMap((isolate) =>
      ["awake", "quiesced"].map((state) => ({ host, member, isolate, state })),
    ),
  ),
);

describe.for(SITUATIONS)(
  "$host, $state, $member silent, $isolate isolate",
  ({ host, member, isolate, state }) => {
    const calls = Object.entries(CALLS).filter(([, { isForGroups }]) => host === "group" || !isForGroups);
    // A new isolate asks A first.
    const tags = member === "A" && isolate === "new" ? ["long"] : ["long", "extended"];

    test.for(calls)("%s", { tags }, async ([, call]) => {
      const platform = new VirtualPlatform();
      const createWorker = deploy(platform, host, call.isForObject);
      let current = createWorker();
      const isAlwaysNew = isolate === "new" && !(host === "cluster" && call.isUnkeyed);
      const worker = () => (isAlwaysNew ? createWorker() : current);
      const url = "https://example.com/g/room";
      const options = { nodes: [url], fetch: (request: Request) => worker().fetch(request) };
      const scene: Scene = {
        client: createClient(options),
        remote: connect<typeof till>(options),
        groups: worker as Scene["groups"],
        fetch: (path, init) => options.fetch(new Request(url + path, init)),
        async read(path) {
          const response = await scene.fetch(path);
          const lines = loggedBesides(member);
          const isElecting = hasSplitVote(lines) && !lines.some((line) => line.includes("Became Leader"));
          if (host === "cluster" && response.status === 503 && isElecting) return await scene.read(path);
          expect(response.status).toBe(200);
          return await response.text();
        },
        async silence() {
          if (state === "quiesced") await pause(12_000);
          if (isolate === "new") current = createWorker();
          platform.silent = member;
        },
      };
      await platform.run(async () => {
        for (const id of "ABC") await scene.fetch(`/${id}/status`);
        await pause(host === "cluster" ? 6000 : 0);
        await (call.isForObject ? scene.remote.add(1) : scene.client.put("key", "1"));
        // Let the write reach every member, and leave them awake.
        await pause(500);
        await (call.isForObject ? scene.remote.echo(0) : scene.client.delete("none"));
        if (!call.startsBefore) await scene.silence();
      });
      expect(await platform.run(() => call.run(scene), 120_000)).toEqual(call.result);
    });
  },
);

let excused = 0;

describe.for([
  ["group", "warm"],
  ["group", "new"],
  ["cluster", "warm"],
  ["cluster", "new"],
] as const)("a %s keeps a default lock in a %s isolate", { tags: "long" }, ([host, isolate]) => {
  test.for(Array.from({ length: 12 }, (_, n) => 600 + 290 * n))(
    "if its leader falls silent after %i ms",
    async (ms) => {
      const platform = new VirtualPlatform();
      const createWorker = deploy(platform, host);
      const warm = createWorker();
      const fetch = (request: Request) => (isolate === "new" ? createWorker() : warm).fetch(request);
      const client = createClient({ nodes: ["https://example.com/g/room"], fetch });
      await platform.run(async () => {
        await client.put("key", "1", { timeoutMs: 60_000 });
        await pause(3000);
        const { leader } = await client.command("GET key");
        const lock = await client.lock("job");
        await pause(ms);
        platform.silent = leader;
        vi.mocked(console.log).mockClear();
        for (let steps = 0; steps < 250 && !lock.lost.aborted; steps++) await pause(100);
        // Only a split vote excuses the loss: two election timeouts may exceed the lock's TTL. About 1 in 100 does.
        if (lock.lost.aborted && hasSplitVote(loggedBesides(leader)))
          expect(++excused).toBeLessThanOrEqual(2);
        else expect(lock.lost.aborted).toBe(false);
      });
    },
  );
});

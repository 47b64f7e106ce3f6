import { runInDurableObject } from "cloudflare:test";
import { afterEach, expect, it, vi } from "vitest";
import type { NodeStatus } from "../../shared/health/status.ts";
import { LogStore } from "../../shared/storage/log-store.ts";
import { KeyValueStore } from "../../shared/store/key-value-store.ts";
import type { RaftObject } from "../../worker/durable-object/create-raft-object.ts";
import { createRaftObject } from "../../worker/durable-object/create-raft-object.ts";
import { command } from "../shared/storage/entries.ts";
import { until } from "../support/until.ts";
import { ORIGIN, testEnv } from "./support/cluster.ts";

const Node = createRaftObject(class {}) as unknown as new (state: object, env: object) => RaftObject;
const ENTRIES = 30_000;

afterEach(() => vi.restoreAllMocks());

/** Starts a node on a long log, and waits until it no longer blocks events. Then `check` can ask for its status. */
function withLongLog(name: string, check: (status: () => Promise<Response>, turns: number) => Promise<void>) {
  return runInDurableObject(testEnv.PLAIN.getByName(name), async (_, { id, storage }) => {
    const log = LogStore.open(storage, { id: name, mintStoreId: () => "a1" });
    new KeyValueStore().open(storage, 0);
    storage.transactionSync(() => log.saveHardState({ term: 1, votedFor: null }));
    for (let first = 1; first <= ENTRIES; first += 500) {
      const some = Array.from({ length: 500 }, (_, at) => command(first + at, 1));
      storage.transactionSync(() => log.append(some));
    }
    let turns = 0;
    const others = setInterval(() => turns++, 1);
    let held: Promise<unknown> | undefined;
    const state = { id, storage, blockConcurrencyWhile: (work: () => Promise<unknown>) => (held = work()) };
    const node = new Node(state, { RAFT: testEnv.PLAIN, RAFT_NODES: `${name}=do`, RAFT_CHAOS: "1" });
    await held;
    clearInterval(others);
    await check(() => node.fetch(new Request(`${ORIGIN}/status`)), turns);
    await node.fetch(new Request(`${ORIGIN}/chaos/stop`, { method: "POST" }));
  });
}

it("verifying a long log yields to other tasks, and requests wait for it", async () => {
  await withLongLog("long-log", async (status, turns) => {
    expect(turns).toBeGreaterThanOrEqual(5);
    const { raft } = await (await status()).json<NodeStatus>();
    expect(raft.lastIndex).toBeGreaterThanOrEqual(ENTRIES);
  });
});

it("if the clock stands still, a node stops blocking events before it is open, and serves afterwards", async () => {
  const frozen = vi.spyOn(Date, "now").mockReturnValue(Date.now());
  await withLongLog("frozen", async (status) => {
    const early = await status();
    expect([early.status, await early.json()]).toMatchObject([503, { code: "opening" }]);
    frozen.mockRestore();
    await until("the node is open", async () => (await status()).ok || undefined);
  });
});

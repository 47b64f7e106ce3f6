import type { EventEmitter } from "node:events";
import { once } from "node:events";
import { createRequire } from "node:module";
import type Consul from "consul";
import { expect } from "vitest";
import { until } from "../until.ts";

/** Sessions, transactions and locks, as a user of the npm package `consul` writes them. */

interface Lock extends EventEmitter {
  acquire(): void;
  release(): void;
}

const require = createRequire(import.meta.url);
/** The package's last release with `lock()`. It has no types. */
const consulWithLock = require("consul-with-lock") as (options: { baseUrl: string }) => {
  lock(options: object): Lock;
};

export async function useSessions(client: Consul): Promise<void> {
  const { kv, session, agent } = client;
  const { NodeName } = (await agent.self()).Config;
  const { ID: plain } = await session.create();
  const { ID } = await session.create({ name: "job", ttl: "1m", lockdelay: "0s", behavior: "delete" });
  const info = await session.get(ID);
  expect(info).toMatchObject({
    ID,
    Name: "job",
    Node: NodeName,
    TTL: "1m",
    LockDelay: 0,
    Behavior: "delete",
  });
  expect(await session.renew(ID)).toEqual([info]);
  expect(await session.list()).toMatchObject([{ ID: plain }, info]);
  expect(await session.node(NodeName)).toHaveLength(2);

  expect(await kv.set({ key: "job", value: "mine", acquire: ID })).toBe(true);
  expect(await kv.set({ key: "job", value: "theirs", acquire: plain })).toBeFalsy();
  expect(await kv.get("job")).toMatchObject({ Value: "mine", Session: ID, LockIndex: 1 });

  const watch = client.watch({ method: session.list, options: {} });
  await once(watch, "change");
  const [[left]] = await Promise.all([once(watch, "change"), session.destroy(ID)]);
  watch.end();
  expect(left).toMatchObject([{ ID: plain }]);
  expect(await kv.get("job")).toBeUndefined();
  expect(await session.get(ID)).toBeUndefined();
  await expect(session.renew(ID)).rejects.toMatchObject({ statusCode: 404 });
  await session.destroy(plain);
}

export async function useTransactions({ kv, transaction }: Consul): Promise<void> {
  // The cast is needed because the package's types do not match the format that it sends.
  const run = (...steps: object[]) => transaction.create(steps.map((KV) => ({ KV })) as never);
  expect(
    await run({ Verb: "set", Key: "stock", Value: btoa("7") }, { Verb: "get", Key: "stock" }),
  ).toMatchObject({
    Results: [{ KV: { Key: "stock", Value: null } }, { KV: { Value: btoa("7") } }],
    Errors: null,
  });
  await expect(run({ Verb: "delete", Key: "stock" }, { Verb: "get", Key: "absent" })).rejects.toMatchObject({
    statusCode: 409,
  });
  expect(await kv.get("stock")).toMatchObject({ Value: "7" });
}

/** Two contenders at each node count up under one lock, without compare-and-set. Then a holder loses its session. */
export async function contendForLock(urls: readonly string[], { kv, session }: Consul): Promise<void> {
  const acquired = async (url: string): Promise<Lock> => {
    const lock = consulWithLock({ baseUrl: `${url}/v1` }).lock({ key: "turn", lockRetryTime: "10ms" });
    lock.acquire();
    await once(lock, "acquire");
    return lock;
  };
  const contenders = [...urls, ...urls].map(async (url) => {
    const lock = await acquired(url);
    await kv.set("count", String(Number((await kv.get("count"))?.Value ?? 0) + 1));
    lock.release();
    await once(lock, "end");
  });
  await Promise.all(contenders);
  expect(await kv.get("count")).toMatchObject({ Value: String(contenders.length) });
  expect(await kv.get("turn")).toMatchObject({ LockIndex: contenders.length });
  await until("all have destroyed their sessions", async () => (await session.list()).length === 0);

  const lock = await acquired(urls[0]!);
  const [holder] = await session.list();
  await Promise.all([once(lock, "release"), session.destroy(holder!.ID)]);
}

import { runInDurableObject } from "cloudflare:test";
import { expect, it } from "vitest";
import { packExchange } from "../../shared/node/wire/wire-packed.ts";
import { AUTOMATIC_LEVEL } from "../../shared/raft/level.ts";
import { ask, command, ids, leaderOf, statusOf, stubOf, until } from "./support/cluster.ts";
import { addDepth, refusedCalls } from "./support/object-calls.ts";

it("a leader at the platform's limit of depth makes no refused call while its alarm is late", async () => {
  // The session keeps the heartbeats going, and has the alarm set again after it has rung.
  expect((await ask("/v1/session/create", { method: "PUT", body: '{"TTL":"1h"}' })).status).toBe(200);
  const leader = await leaderOf();
  const id = ids.find((one) => one !== leader)!;
  const { clusterId, storeId } = (await statusOf(id)).raft;
  const to = (await statusOf(leader)).raft.address;
  let alarmsSet = 0;
  await runInDurableObject(stubOf(leader), (_, { storage }) => {
    const setAlarm = storage.setAlarm.bind(storage);
    const value = (at: number) => setAlarm(alarmsSet++ === 0 ? at + 1000 : at);
    Object.defineProperty(storage, "setAlarm", { value });
  });
  const head = { version: AUTOMATIC_LEVEL, level: AUTOMATIC_LEVEL, clusterId, id, storeId, to, depth: 16 };
  const args = addDepth("exchange", [packExchange(head, []), id], head.depth);
  await stubOf(leader).exchange(...(args as [Uint8Array, string]));
  await until("the alarm has rung", async () => alarmsSet > 1 || undefined);
  expect(refusedCalls).toEqual([]);
  await leaderOf();
  expect((await command("SET x=1")).status).toBe(200);
});

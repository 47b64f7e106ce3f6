import { runInDurableObject } from "cloudflare:test";
import { expect, it } from "vitest";
import { packExchange } from "../../../shared/peers/wire/wire-packed.ts";
import { AUTOMATIC_CLUSTER_VERSION } from "../../../shared/raft/cluster-version.ts";
import type { LeaderSource } from "../../../worker/durable-object/create-raft-object.ts";
import { until } from "../../support/until.ts";
import { ask, command, ids, leaderOf, metricOf, statusOf, stubOf } from "../support/cluster.ts";
import { addDepth, refusedCalls } from "../support/object-calls.ts";

/** Sends the leader an RPC at Cloudflare's nesting depth limit. The alarm that the leader then sets fires `lateMs` late. */
async function leaderAtLimit(lateMs: number) {
  await leaderOf();
  // Create a session with a TTL, so that heartbeats continue and the alarm is set again after it fires.
  expect((await ask("/v1/session/create", { method: "PUT", body: '{"TTL":"1h"}' })).status).toBe(200);
  const leader = await leaderOf();
  const id = ids.find((one) => one !== leader)!;
  const { clusterId, storeId } = (await statusOf(id)).raft;
  const to = (await statusOf(leader)).raft.address;
  let alarmsSet = 0;
  await runInDurableObject(stubOf(leader), (_, { storage }) => {
    const setAlarm = storage.setAlarm.bind(storage);
    const value = (at: number) => setAlarm(alarmsSet++ === 0 ? at + lateMs : at);
    Object.defineProperty(storage, "setAlarm", { value, configurable: true });
  });
  const head = {
    version: AUTOMATIC_CLUSTER_VERSION,
    level: AUTOMATIC_CLUSTER_VERSION,
    clusterId,
    id,
    storeId,
    to,
    depth: 16,
  };
  const args = addDepth("exchange", [packExchange(head, []), id], head.depth);
  await stubOf(leader).exchange(...(args as [Uint8Array, string]));
  return { leader, follower: id, hasRung: () => alarmsSet > 1 };
}

it("a leader stays within Cloudflare's limit on nested requests, even if the alarm that resets the count is late", async () => {
  const { hasRung } = await leaderAtLimit(1000);
  await until("the alarm has rung", async () => hasRung() || undefined);
  expect(refusedCalls).toEqual([]);
  await leaderOf();
  expect((await command("SET x=1")).status).toBe(200);
});

it("a `raftLeader()` call from the Worker resets the leader's count of nested requests, so heartbeats resume", async () => {
  const { leader, follower } = await leaderAtLimit(60_000);
  await (stubOf(leader) as unknown as LeaderSource).raftLeader();
  // Query only the follower, because a request to the leader would also reset the RPC depth.
  const { term } = await statusOf(follower);
  const messages = await metricOf(follower, "messages_total");
  await until(
    "heartbeats have come",
    async () => (await metricOf(follower, "messages_total")) >= messages + 20 || undefined,
  );
  expect(await statusOf(follower)).toMatchObject({ leader, term });
});

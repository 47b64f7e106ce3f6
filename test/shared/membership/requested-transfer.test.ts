import { expect, test } from "vitest";
import type { Machine } from "../../support/virtual/machine.ts";
import { join } from "../../support/virtual/members.ts";
import { isCaughtUp } from "../../support/virtual/world.ts";
import { pause, twoClients } from "../client/lock/support.ts";

async function start(ids = ["A", "B", "C"]) {
  const cluster = await twoClients(ids);
  const { world, nodes, send, get } = cluster;
  const ask = async (at: Machine, path: string, init: RequestInit) => {
    const response = await send(new Request(`${nodes[world.machines.indexOf(at)]}/v1/${path}`, init));
    return { status: response.status, body: await response.json() };
  };
  const transfer = (at: Machine, query = "") =>
    get(ask(at, `operator/raft/transfer-leader?${query}`, { method: "POST" }));
  /** Writes through each node, without retries. Returns a function that stops, and resolves with the statuses. */
  const load = () => {
    const statuses = new Set<number>();
    let isRunning = true;
    const loops = world.machines.map(async (at) => {
      for (; isRunning; await pause(20))
        statuses.add((await ask(at, "kv/x", { method: "PUT", body: "1" })).status);
    });
    return async () => {
      isRunning = false;
      await get(Promise.all(loops));
      return [...statuses];
    };
  };
  return { ...cluster, transfer, load };
}

const SUCCESS = { status: 200, body: { Success: true } };

test("leadership moves through any node to any voter, and no write fails", { tags: "long" }, async () => {
  const { world, transfer, load } = await start();
  const stop = load();
  for (const at of world.machines) {
    for (const to of world.machines) {
      expect(await transfer(at, `id=${to.id}`)).toEqual(SUCCESS);
      expect(world.leaders).toEqual([to]);
    }
    const { leader } = world;
    expect(await transfer(at)).toEqual(SUCCESS);
    expect(world.leader).not.toBe(leader);
  }
  expect(await stop()).toEqual([200]);
});

test("a transfer to the leader starts no election, and `ID` is understood", async () => {
  const { world, transfer } = await start();
  const { term } = world.leader.status;
  expect(await transfer(world.followers[0]!, `ID=${world.leader.id}`)).toEqual(SUCCESS);
  expect(world.leader.status.term).toBe(term);
});

test("a refusal names its cause, and changes nothing", { tags: "long" }, async () => {
  const { world, transfer } = await start();
  const [follower, dead] = world.followers as [Machine, Machine];
  const learner = await join(world, "D", "A", { stays: true });
  await world.until(() => learner.raft.clusterId !== null && isCaughtUp(world, learner));
  dead.crash();
  await world.run(1000);
  const { term } = world.leader.status;
  for (const [query, status, code] of [
    ["id=Z", 404, "unknown-member"],
    [`id=${"Z".repeat(5000)}`, 404, "unknown-member"],
    ["id=D", 409, "not-a-voter"],
    [`id=${dead.id}`, 409, "member-unreachable"],
    ["id=A&id=B", 400, "bad-parameter"],
    ["dc=other", 500, "unknown-datacenter"],
  ] as const)
    expect(await transfer(follower, query)).toMatchObject({ status, body: { code } });
  expect(world.leader.status.term).toBe(term);
});

test("a single node has no other voter", async () => {
  const { world, transfer } = await start(["A"]);
  expect(await transfer(world.leader)).toMatchObject({ status: 409, body: { code: "last-voter" } });
});

test("without a leader, nothing is transferred", async () => {
  const { world, transfer } = await start();
  const [alone] = world.followers as [Machine];
  world.isolate(alone);
  await world.run(3000);
  expect(await transfer(alone)).toMatchObject({ status: 503, body: { code: "no-leader", outcome: "none" } });
});

test("a target that cannot catch up fails the transfer, and no write", { tags: "long" }, async () => {
  const { world, transfer, load } = await start();
  const { leader } = world;
  const [slow] = world.followers as [Machine];
  const stop = load();
  await world.run(100);
  slow.syncMs = 20_000;
  const reply = await transfer(leader, `id=${slow.id}&timeout=3s`);
  expect(reply).toMatchObject({ status: 503, body: { code: "timeout", outcome: "unknown" } });
  expect(world.leaders).toEqual([leader]);
  expect(leader.eventsOf("transfer-started").length).toBeLessThanOrEqual(2);
  expect(await stop()).toEqual([200]);
});

test("of two rival transfers, one succeeds and the other is superseded", async () => {
  const { world, nodes, send, get } = await start();
  const { term } = world.leader.status;
  const replies = await get(
    Promise.all(
      world.followers.map(async (to) => {
        const url = `${nodes[world.machines.indexOf(to)]}/v1/operator/raft/transfer-leader?id=${to.id}`;
        const response = await send(new Request(url, { method: "POST" }));
        return { to, status: response.status, body: await response.json() };
      }),
    ),
  );
  await world.run(2000);
  expect(replies.toSorted((a, b) => a.status - b.status)).toMatchObject([
    SUCCESS,
    { status: 409, body: { code: "superseded" } },
  ]);
  expect(world.leader).toBe(replies.find(({ status }) => status === 200)!.to);
  expect(world.leader.status.term).toBe(term + 1);
});

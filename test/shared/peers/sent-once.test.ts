import { expect, test } from "vitest";
import { exchangeAs } from "../../support/virtual/by-hand.ts";
import type { Machine } from "../../support/virtual/machine.ts";
import type { World } from "../../support/virtual/world.ts";
import { cluster, isCaughtUp } from "../../support/virtual/world.ts";

/** 2 Mbit/s. */
const BYTES_PER_MS = 250;
const VALUE = "v".repeat(600_000);

/** Slows the RPCs from `sender` to `receiver`. The returned function gives the bytes sent so far, in multiples of VALUE's size. */
function throttle(world: World, sender: Machine, receiver: Machine, isLost = (_body: string) => false) {
  let bytes = 0;
  world.fate = ({ from, body }, to) => {
    if (from !== sender || to !== receiver) return "arrives";
    if (body.length > 10_000) bytes += body.length;
    return isLost(body) ? "lost" : { afterMs: body.length / BYTES_PER_MS };
  };
  return () => bytes / VALUE.length;
}

test("entries on a slow link are sent only once, even if a heartbeat is lost meanwhile", async () => {
  const world = await cluster();
  const { leader } = world;
  const [slow] = world.followers as [Machine];
  let rpcs = 0;
  const carried = throttle(world, leader, slow, (body) => body.length < 10_000 && ++rpcs === 3);
  // Slow the follower's disk, so that it replies to the RPC before it can acknowledge the entries.
  slow.syncMs = 300;
  await world.answer(leader.execute(`SET x=${VALUE}`));
  await world.until(() => isCaughtUp(world, slow));
  await world.run(1000);
  expect(carried()).toBeLessThan(1.5);
});

test("a leader that probes a reconnected follower's log sends the probe's entries only once", {
  tags: "long",
}, async () => {
  const world = await cluster();
  const { leader } = world;
  const [slow] = world.followers as [Machine];
  slow.crash();
  await world.answer(leader.execute(`SET x=${VALUE}`));
  // Force an election, because a new leader starts each follower in probe state.
  leader.crash();
  await leader.start();
  const other = world.machines.find((machine) => machine !== slow && machine !== leader)!;
  await world.until(() => world.leaders.length > 0 && isCaughtUp(world, other) && isCaughtUp(world, leader));
  await slow.start();
  const carried = throttle(world, world.leader, slow);
  await world.run(1000);
  await world.answer(world.leader.execute("SET y=1"));
  await world.until(() => isCaughtUp(world, slow));
  await world.run(1000);
  expect(slow.log).toHaveLength(2);
  expect(carried()).toBeLessThan(1.5);
});

test("a large forwarded value is sent once, does not delay reads, and is not overtaken by later writes", async () => {
  const world = await cluster();
  const [slow] = world.followers as [Machine];
  const carried = throttle(world, slow, world.leader);
  const large = slow.execute(`SET x=${VALUE}`, { timeoutMs: 20_000 });
  await world.run(100);
  const small = slow.execute("SET y=1", { timeoutMs: 20_000 });
  await world.answer(slow.read());
  expect(world.leader.log).toHaveLength(0);
  expect((await world.answer(small)).index).toBe((await world.answer(large)).index + 1);
  await world.run(3000);
  expect(carried()).toBeLessThan(1.5);
});

test("a forwarded value is not sent again when the follower loses its leader and finds it again", async () => {
  const world = await cluster();
  const { leader } = world;
  const [slow] = world.followers as [Machine];
  const carried = throttle(world, slow, leader);
  const large = slow.execute(`SET x=${VALUE}`, { timeoutMs: 20_000 });
  const { fate } = world;
  world.fate = (rpc, to) => (rpc.from === leader && to === slow ? "lost" : fate(rpc, to));
  await world.until(() => slow.status.leader === null);
  world.fate = fate;
  await world.answer(large);
  await world.run(3000);
  expect(carried()).toBeLessThan(1.5);
});

test("an AppendEntries that is delayed into a later term causes no false data-loss report", async () => {
  const world = await cluster();
  const { leader } = world;
  const [slow, other] = world.followers as [Machine, Machine];
  await world.answer(leader.execute("SET x=1"));
  await world.run(1000);
  world.fate = ({ from, body }, to) => {
    if (from !== leader || to !== slow || body.length < VALUE.length) return "arrives";
    return { afterMs: 3500 };
  };
  await world.answer(leader.execute(`SET x=${VALUE}`));
  exchangeAs(leader, other, [{ type: "TimeoutNow", term: leader.status.term }]);
  await world.until(() => other.leads && leader.status.leader === other.id);
  exchangeAs(other, leader, [{ type: "TimeoutNow", term: other.status.term }]);
  await world.until(() => leader.leads);
  await world.run(5000);
  expect(leader.eventsOf("follower-lost-entries")).toEqual([]);
});

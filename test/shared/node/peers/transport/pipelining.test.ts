import { describe, expect, test, vi } from "vitest";
import type { RaftNode } from "../../../../../shared/node/node.ts";
import { MovedPeers } from "../../../../../shared/node/peers/discovery/moved-peers.ts";
import { Raft } from "../../../../../shared/raft/raft.ts";
import { TEXT_SCHEMA } from "../../../../../shared/storage/entry.ts";
import { SimulatedNetwork } from "../../../../../sim/cluster/network.ts";
import { Scheduler } from "../../../../../sim/cluster/scheduler.ts";
import { Counts } from "../../../../../sim/counts.ts";
import { Random } from "../../../../../sim/random.ts";
import { idle } from "../../../../../sim/steady/conditions.ts";
import { SteadyNode } from "../../../../../sim/steady/steady-node.ts";
import { Waiting } from "../../support/waiting.ts";

const options = { timeoutMs: 5000, forward: true };
const put = (node: RaftNode) => node.execute(TEXT_SCHEMA, Buffer.from("SET x=1"), options);
const read = (node: RaftNode) => node.read(options);

/** Whole nodes in virtual time. The simulator's machine C takes one call at a time, so it is left out. */
async function cluster(roundTripMs: number, ids = ["A", "B", "D"], syncMs = 0.4) {
  const random = new Random(1, "pipelining");
  const scheduler = new Scheduler(20);
  const counts = new Counts();
  const calm = { lossRate: 0, duplicateRate: 0, longDelayRate: 0, longDelayMs: 0 };
  const delays = { minDelayMs: 0.48 * roundTripMs, maxDelayMs: 0.52 * roundTripMs };
  const network = new SimulatedNetwork(scheduler, random, counts, { ...calm, ...delays });
  const pauses = { meanGapMs: 1e12, lengthMs: [0, 0] } as const;
  const conditions = { ...idle, pauses, syncMs: [0.5 * syncMs, 1.5 * syncMs], busyCommands: 8 } as const;
  const addresses = new Map(ids.map((id) => [id, `http://${id.toLowerCase()}.example`]));
  const ground = { scheduler, network, counts, conditions, addresses, onEvent: () => {} };
  const nodes = ids.map((id) => new SteadyNode(id, ground, random.fork(id)));
  for (const node of nodes) network.add(node, [addresses.get(node.id)!]);
  const run = async (ms: number) => {
    for (const end = scheduler.now + ms; scheduler.now < end && (await scheduler.step()); );
  };
  scheduler.after(0, () => nodes.map((node) => node.open().then(() => node.start())));
  await run(4000);
  const leader = nodes.find(({ node }) => node!.status(0).state === "Leader")!;
  /** Starts operations at random times, 16 in a round trip. Returns their durations in round trips, as they end. */
  const load = (at: SteadyNode, operation: (node: RaftNode) => Promise<unknown>) => {
    const durations: number[] = [];
    const next = () => {
      const sentAt = scheduler.now;
      void operation(at.node!).then(() => durations.push((scheduler.now - sentAt) / roundTripMs));
      scheduler.after(random.exponential(roundTripMs / 16), next);
    };
    scheduler.after(0, next);
    return durations;
  };
  const followers = nodes.filter((node) => node !== leader);
  return { leader, followers, network, counts, load, run };
}

function quantile(values: readonly number[], share: number): number {
  expect(values.length).toBeGreaterThan(200);
  return values.toSorted((a, b) => a - b)[Math.floor(share * values.length)]!;
}

describe.each([20, 150])("with a round trip of %i ms", (roundTripMs) => {
  test.each([
    ["a put at the leader", put, true, 1.15],
    ["a read at the leader", read, true, 1.15],
    ["a put at a follower", put, false, 2.35],
    ["a read at a follower", read, false, 2.3],
  ])("%s does not wait for the call before it", async (_what, operation, atLeader, roundTrips) => {
    const { leader, followers, load, run } = await cluster(roundTripMs);
    const durations = load(atLeader ? leader : followers[0]!, operation);
    await run(25 * roundTripMs);
    expect(quantile(durations, 0.5)).toBeLessThan(roundTrips);
  });
});

test("puts are as quick while a follower is cut off", async () => {
  const { leader, followers, network, load, run } = await cluster(20);
  network.cuts.add((from, to) => [from, to].includes(followers[0]!.id));
  await run(2000);
  const durations = load(leader, put);
  await run(500);
  expect(quantile(durations, 0.9)).toBeLessThan(1.25);
});

test.each([2, 6])(
  "a read that comes with a put does not wait for the entries queued for a slow disk, %i ms away",
  async (ms) => {
    const { leader, load, run } = await cluster(ms, undefined, 1.5 * ms);
    const durations = load(leader, (node) => {
      void put(node);
      return read(node);
    });
    await run(50 * ms);
    expect(quantile(durations, 0.5)).toBeLessThan(1.75);
  },
);

test("a stream that breaks with many calls counts as one loss", async () => {
  const { leader, followers, network, counts, load, run } = await cluster(80);
  const posts = vi.spyOn(network, "post");
  load(leader, (node) => node.execute(TEXT_SCHEMA, Buffer.from("SET marked=1"), options));
  await run(400);
  const steps = vi.spyOn(Raft.prototype, "step");
  const outcomes = vi.spyOn(MovedPeers.prototype, "recordOutcome");
  const [, , , newest] = posts.mock.calls.findLast(
    ([, address, body]) => network.at(address) === followers[0] && Buffer.from(body).includes("marked"),
  )!;
  newest.failed("broken");
  await run(400);
  expect(counts.entries()).toContainEqual(["broken pipelines", 1]);
  expect(steps.mock.calls.filter(([{ type }]) => type === "unreachable")).toHaveLength(1);
  expect(outcomes.mock.calls.filter(([, reached]) => !reached)).toHaveLength(1);
});

test.each(["broken", "timeout"] as const)(
  "no command that took effect has the outcome none, when its stream ends as %s and retries are refused",
  async (failure) => {
    const { leader, followers, network, counts, load, run } = await cluster(80);
    const follower = followers[0]!;
    load(follower, (node) => read(node).catch(() => null));
    await run(400);
    const commands = ["SET a=1", "SET b=1", "SET c=1"];
    const writes: Waiting<unknown>[] = [];
    for (const command of commands) {
      writes.push(new Waiting(follower.node!.execute(TEXT_SCHEMA, Buffer.from(command), options)));
      await run(15);
    }
    if (failure === "broken") network.reject((from) => from === follower.id);
    // The calls arrive, and nothing comes back.
    network.cuts.add((_from, to) => to === follower.id);
    network.vacate(`http://${leader.id.toLowerCase()}.example`, "closed");
    await run(6000);
    expect(counts.entries().map(([name]) => name)).toContain("broken pipelines");
    expect(leader.node!.status(10).log.map(({ cmd }) => cmd)).toEqual(commands);
    expect(writes.map(({ error }) => error.details.outcome)).toEqual(commands.map(() => "unknown"));
  },
);

test("no client of five busy nodes starves", async () => {
  const { leader, followers, load, run } = await cluster(20, ["A", "B", "D", "E", "F"]);
  const own = load(leader, put);
  const forwarded = followers.flatMap((follower) => [load(follower, put), load(follower, read)]);
  await run(400);
  expect(quantile(own, 0.99)).toBeLessThan(1.45);
  // A follower's first call measures the round trip, and the next ones wait for it.
  for (const durations of forwarded) expect(quantile(durations.slice(16), 0.99)).toBeLessThan(2.6);
});

test("reads at a follower do not starve its puts, with one call in flight either", async () => {
  const { followers, counts, load, run } = await cluster(2);
  load(followers[0]!, read);
  const durations = load(followers[0]!, put);
  await run(60);
  expect(quantile(durations, 0.99)).toBeLessThan(6);
  expect(counts.entries().filter(([name]) => name.startsWith("pipelined"))).toEqual([]);
});

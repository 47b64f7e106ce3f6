import { describe, expect, test, vi } from "vitest";
import { KnownPeers } from "../../../shared/membership/discovery/known-peers.ts";
import { MovedPeers } from "../../../shared/membership/discovery/moved-peers.ts";
import { Rooms } from "../../../shared/node/wiring.ts";
import { RpcClient } from "../../../shared/peers/rpc-client.ts";
import { Raft } from "../../../shared/raft/raft.ts";
import { MAX_PIPELINED_RPCS } from "../../../shared/replica/ports.ts";
import { TEXT_SCHEMA } from "../../../shared/storage/entry.ts";
import { cluster, options, put, read } from "../../support/virtual/steady-cluster.ts";
import { Waiting } from "../../support/virtual/waiting.ts";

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
  ])(
    "with pipelining, %s does not wait for the previous RPC",
    { tags: "long" },
    async (_what, operation, atLeader, roundTrips) => {
      const { leader, followers, load, run } = await cluster(roundTripMs);
      const durations = load(atLeader ? leader : followers[0]!, operation);
      await run(25 * roundTripMs);
      expect(quantile(durations, 0.5)).toBeLessThan(roundTrips);
    },
  );
});

test("put latency stays near one round trip while a follower is partitioned", { tags: "long" }, async () => {
  const { leader, followers, network, load, run } = await cluster(20);
  network.cuts.add((from, to) => [from, to].includes(followers[0]!.id));
  await run(2000);
  const durations = load(leader, put);
  await run(500);
  expect(quantile(durations, 0.9)).toBeLessThan(1.25);
});

test.each([2, 6])(
  "a read does not wait for a concurrent put's entries to reach a slow disk, with a round trip of %i ms",
  { tags: "long" },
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

test("two members at one address share that address's limit of in-flight RPCs", {
  tags: "long",
}, async () => {
  const { leader, followers, network, load, run } = await cluster(80);
  const address = `http://${followers[0]!.id.toLowerCase()}.example`;
  const durations = load(leader, (node) => put(node).catch(() => null));
  await run(400);
  const posts = vi.spyOn(network, "post");
  const addressOf = vi.spyOn(KnownPeers.prototype, "addressOf").mockReturnValue(address);
  const cut = () => true;
  network.cuts.add(cut);
  // The simulated transport throws if an RPC exceeds the in-flight limit, so running is enough to check the limit.
  await run(300);
  expect(posts.mock.calls.filter(([, to]) => to === address).length).toBeGreaterThan(MAX_PIPELINED_RPCS / 2);

  addressOf.mockRestore();
  network.cuts.delete(cut);
  await run(4000);
  durations.length = 0;
  await run(2000);
  expect(quantile(durations, 0.5)).toBeLessThan(2.35);
});

test("a follower delays forwarding while another member at the leader's address uses up the in-flight RPC limit", async () => {
  const { leader, followers, network, run } = await cluster(80);
  const flushes = vi.spyOn(RpcClient.prototype, "flush");
  void read(followers[0]!.node!).catch(() => null);
  await run(1);
  const rpc = flushes.mock.contexts[0] as RpcClient;
  await run(400);
  vi.spyOn(KnownPeers.prototype, "addressOf").mockReturnValue(`http://${leader.id.toLowerCase()}.example`);
  network.cuts.add(() => true);
  expect(rpc.forwardsAt(leader.id)).toBeLessThan(Number.POSITIVE_INFINITY);
  for (let id = 0; id < MAX_PIPELINED_RPCS; id++)
    rpc.post({ type: "ReadIndex", from: followers[0]!.id, to: `old-${id}`, term: 1, readId: id });
  rpc.flush(0);
  expect(rpc.forwardsAt(leader.id)).toBe(Number.POSITIVE_INFINITY);
});

test("RPCs from before a restart from a snapshot count toward the in-flight limit until they end", async () => {
  const opens = vi.spyOn(Rooms, "open");
  const { leader, followers, run } = await cluster(80);
  const from = followers[0]!.id;
  const at = opens.mock.calls.findIndex(([{ id }]) => id === from);
  const rpcOf = (at: number): RpcClient => opens.mock.settledResults.at(at)!.value.rpc;
  vi.spyOn(KnownPeers.prototype, "addressOf").mockReturnValue(`http://${leader.id.toLowerCase()}.example`);
  for (let id = 0; id < MAX_PIPELINED_RPCS; id++)
    rpcOf(at).post({ type: "ReadIndex", from, to: `old-${id}`, term: 1, readId: id });
  rpcOf(at).flush(0);
  const [, , startFrom] = opens.mock.calls[at]!;
  startFrom(() => {});
  await run(20);
  expect(opens).toHaveResolvedTimes(4);
  expect(rpcOf(-1).forwardsAt("new")).toBe(Number.POSITIVE_INFINITY);
  await run(1000);
  expect(rpcOf(-1).forwardsAt("new")).toBeLessThan(Number.POSITIVE_INFINITY);
});

test("a broken stream with many RPCs in flight counts as one failure", { tags: "long" }, async () => {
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
  "an executed command never reports the outcome none (not executed) if its RPC fails as `%s` and retries are refused",
  { tags: "long" },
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
    // The follower's RPCs reach the leader, but the responses are lost.
    network.cuts.add((_from, to) => to === follower.id);
    network.vacate(`http://${leader.id.toLowerCase()}.example`, "closed");
    await run(6000);
    expect(counts.entries().map(([name]) => name)).toContain("broken pipelines");
    expect(leader.node!.status(10).log.map(({ cmd }) => cmd)).toEqual(commands);
    expect(writes.map(({ error }) => error.details.outcome)).toEqual(commands.map(() => "unknown"));
  },
);

test("no client starves when all five nodes are under load", { tags: "long" }, async () => {
  const { leader, followers, load, run } = await cluster(20, ["A", "B", "D", "E", "F"]);
  const own = load(leader, put);
  const forwarded = followers.flatMap((follower) => [load(follower, put), load(follower, read)]);
  await run(400);
  expect(quantile(own, 0.99)).toBeLessThan(1.45);
  // Skip the first samples: they wait for the follower's first RPC, which measures the round trip.
  for (const durations of forwarded) expect(quantile(durations.slice(16), 0.99)).toBeLessThan(2.6);
});

test("reads at a follower do not starve its puts, even without pipelining", { tags: "long" }, async () => {
  const { followers, counts, load, run } = await cluster(2);
  load(followers[0]!, read);
  const durations = load(followers[0]!, put);
  await run(60);
  expect(quantile(durations, 0.99)).toBeLessThan(6);
  expect(counts.entries().filter(([name]) => name.startsWith("pipelined"))).toEqual([]);
});

import { describe, expect, test } from "vitest";
import { LogLines } from "../../../shared/health/log/log-lines.ts";
import type { Machine } from "../../support/virtual/machine.ts";
import { objectCluster } from "../../support/virtual/objects.ts";
import { cluster, World } from "../../support/virtual/world.ts";

/** Tests the log lines that explain why a node became a candidate, or why there is no leader. */

/** The lines that a machine has printed since its events were last cleared. */
function linesOf({ id, events }: Machine, format: "text" | "json" = "text"): string[] {
  const lines: string[] = [];
  const log = new LogLines({
    id,
    format,
    verbose: false,
    wallTime: () => 0,
    write: (line) => lines.push(line),
  });
  for (const trace of events) log.report({ now: 0, trace });
  return lines;
}

/** Returns the log line that precedes the machine's "Candidate" line. */
function causeOf(machine: Machine): string | undefined {
  const lines = linesOf(machine);
  return lines[lines.findIndex((line) => line.includes("Timeout → Candidate")) - 1];
}

const isWaiting = (line: string) => line.includes("Waiting for a majority");

describe("the logged cause of an election", () => {
  test("a candidate logs that the leader's port refused connections", async () => {
    const world = await cluster();
    const { leader, followers } = world;
    for (const machine of world.machines) machine.events = [];
    leader.crash();
    for (const follower of followers) follower.node.peerLost(leader.id);
    await world.until(() => world.leaders.length > 0);
    const next = world.leader;
    expect(causeOf(next)).toBe(`[Node ${next.id}] Leader ${leader.id} is gone: its port refuses connections`);
    const events = linesOf(next, "json").map((line) => JSON.parse(line));
    expect(events).toContainEqual(
      expect.objectContaining({ event: "candidacy-cause", cause: "peer-lost", leader: leader.id }),
    );
  });

  test("a candidate logs that the leader transferred leadership", async () => {
    const world = await cluster();
    const { leader } = world;
    for (const machine of world.machines) machine.events = [];
    void leader.node.stop();
    await world.until(() => world.leaders.some((machine) => machine !== leader));
    const next = world.leader;
    expect(causeOf(next)).toBe(`[Node ${next.id}] Leader ${leader.id} hands over`);
  });

  test("a candidate logs why it campaigns when a request wakes a cluster that restarted without a leader", async () => {
    const world = await cluster(["A", "B", "C"], { limits: { quiesceAfterMs: 1_000 } });
    await world.until(() => world.machines.every(({ node }) => node.isQuiesced));
    for (const machine of world.machines) {
      machine.crash();
      await machine.start({ quiet: true });
      machine.events = [];
    }
    await world.answer(world.machine("A").execute("SET x=1"));
    const { leader } = world;
    expect(causeOf(leader)).toBe(
      `[Node ${leader.id}] No active leader: starting an election without waiting for the timeout`,
    );
  });

  test("a candidate logs no extra cause after an ordinary election timeout", async () => {
    const world = await cluster();
    const { leader } = world;
    for (const machine of world.machines) machine.events = [];
    leader.crash();
    await world.until(() => world.leaders.length > 0);
    expect(linesOf(world.leader)[0]).toMatch(/Timeout → Candidate/);
  });
});

describe("a node without a majority", () => {
  test("a node without a majority logs every 10 s which peers it waits for, and how its RPCs failed", {
    tags: "long",
  }, async () => {
    const world = await cluster();
    const { leader } = world;
    const [gone, silent] = world.followers as [Machine, Machine];
    leader.events = [];
    gone.crash();
    world.isolate(silent);
    await world.run(40_000);
    const waiting = linesOf(leader).filter(isWaiting);
    expect(waiting).toHaveLength(4);
    for (const line of waiting) {
      expect(line).toMatch(new RegExp(`^\\[Node ${leader.id}\\] Waiting for a majority: `));
      expect(line).toContain(`${gone.id} at ${gone.address} refuses connections`);
      expect(line).toContain(`${silent.id} at ${silent.address} does not answer`);
    }
    world.heal();
    await world.until(() => world.leaders.length > 0);
    leader.events = [];
    await world.run(30_000);
    expect(linesOf(leader).filter(isWaiting)).toEqual([]);
  });

  test.each([
    ["long before it gives up", 500, 1000],
    ["shortly before it gives up", 2000, 4000],
    ["after it gives up", 3000, 6000],
  ])("a Durable Object logs once which peers it waits for, if that is due %s", async (_when, min, max) => {
    const world = await objectCluster({
      heartbeatMs: 100,
      electionTimeoutMinMs: min,
      electionTimeoutMaxMs: max,
    });
    const { leader, followers } = world;
    for (const follower of followers) follower.crash();
    leader.events = [];
    void leader.execute("SET x=1");
    await world.until(() => leader.events.some(({ type }) => type === "gave-up"), 60_000);
    await world.run(30_000);
    const waiting = linesOf(leader).filter(isWaiting);
    expect(waiting).toHaveLength(1);
    for (const { id, address } of followers)
      expect(waiting[0]).toContain(`${id} at ${address} refuses connections`);
  });

  test("a Durable Object that gives up before its RPCs time out does not claim that its peers answer", async () => {
    const world = await objectCluster({
      heartbeatMs: 500,
      electionTimeoutMinMs: 12_000,
      electionTimeoutMaxMs: 14_000,
    });
    const node = world.followers[0]!;
    world.isolate(node);
    node.events = [];
    void node.execute("SET x=1");
    await world.until(() => node.events.some(({ type }) => type === "gave-up"), 60_000);
    expect(linesOf(node).filter((line) => line.includes("answers"))).toEqual([]);
  });

  test("a node without a majority logs a peer's address instead of its id if it has never reached that peer", async () => {
    const world = new World(["A", "B", "C"]);
    const A = world.machine("A");
    await A.start();
    await world.run(12_000);
    expect(linesOf(A).filter(isWaiting)).toEqual([
      "[Node A] Waiting for a majority: a peer at http://b.example refuses connections, " +
        "a peer at http://c.example refuses connections",
    ]);
  });

  test("a node without a majority includes the cause in its errors to clients", async () => {
    const world = await cluster();
    const { leader } = world;
    const [one, other] = world.followers as [Machine, Machine];
    one.crash();
    other.crash();
    await world.run(3_000);
    const cause = new RegExp(`${one.id} at ${one.address} refuses connections`);
    const requests = [
      leader.execute("SET x=1", { timeoutMs: 1_000 }),
      leader.execute("SET x=1", { timeoutMs: 1_000, forward: false }),
      leader.read({ timeoutMs: 1_000 }),
    ];
    await world.until(() => requests.every((request) => !request.isPending));
    for (const { error } of requests)
      expect(error).toMatchObject({ code: "no-leader", message: expect.stringMatching(cause) });
  });
});

test("the `no-leader` error includes the node's current problem, as shown in /status", async () => {
  const world = new World(["A", "B", "C"]);
  const [A, B] = world.machines as [Machine, Machine];
  B.peers = ["A"];
  await A.start();
  await B.start();
  await world.until(() => A.raft.problem !== null);
  const request = A.execute("SET x=1", { timeoutMs: 1_000 });
  await world.until(() => !request.isPending);
  expect(request.error).toMatchObject({
    code: "no-leader",
    message: expect.stringContaining(A.raft.problem ?? "a problem"),
  });
});

test("a quiesced cluster does not report that it waits for a peer", async () => {
  const world = await cluster(["A", "B", "C"], { limits: { quiesceAfterMs: 1_000 } });
  await world.until(() => world.machines.every(({ node }) => node.isQuiesced));
  for (const machine of world.machines) machine.events = [];
  await world.run(60_000);
  expect(world.machines.flatMap((machine) => machine.events)).toEqual([]);
});

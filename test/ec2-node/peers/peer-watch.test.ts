import { describe, expect, test, vi } from "vitest";
import type { KnownLeader } from "../../../ec2-node/peers/peer-watch.ts";
import { PeerWatch } from "../../../ec2-node/peers/peer-watch.ts";
import type { ProbeOutcome } from "../../../ec2-node/peers/probe.ts";

const LEADER: KnownLeader = { id: "B", term: 3, address: "http://10.0.0.2:8001" };

/** Creates a `PeerWatch` whose reconnection attempts stay pending until the test supplies their outcome. */
function watch(leader: KnownLeader | null = LEADER) {
  const dialled: { address: string; answer: (outcome: ProbeOutcome) => void }[] = [];
  const lost: string[] = [];
  const world = { leader };
  const peers = new PeerWatch(
    () => world.leader,
    (address) => new Promise((answer) => dialled.push({ address, answer })),
    (peer) => lost.push(peer),
  );
  return { world, dialled, lost, peers };
}

describe("peer lost", () => {
  test("a follower treats the leader as dead if the leader's connection closes and reconnecting is refused", async () => {
    const { peers, dialled, lost } = watch();
    const done = peers.connectionClosed("B");
    expect(dialled.map(({ address }) => address)).toEqual([LEADER.address]);
    dialled[0]?.answer("refused");
    await done;
    expect(lost).toEqual(["B"]);
  });

  test.each(["accepted", "unknown"] as const)(
    "a follower does not treat the leader as dead if the attempt to reconnect ends as %s",
    async (outcome) => {
      const { peers, dialled, lost } = watch();
      const done = peers.connectionClosed("B");
      dialled[0]?.answer(outcome);
      await done;
      expect(lost).toEqual([]);
    },
  );

  test("a reconnect that the leader accepts and then drops is retried, because its process may be exiting", async () => {
    const { peers, dialled, lost } = watch();
    const done = peers.connectionClosed("B");
    dialled[0]?.answer("dropped");
    await vi.waitFor(() => expect(dialled).toHaveLength(2), 20_000);
    dialled[1]?.answer("refused");
    await done;
    expect(lost).toEqual(["B"]);
  });

  test("a peer that accepts and then drops every reconnect is not treated as dead", async () => {
    const { peers, dialled, lost } = watch();
    const done = peers.connectionClosed("B");
    for (let redial = 0; redial < 4; redial++) {
      await vi.waitFor(() => expect(dialled).toHaveLength(redial + 1), 20_000);
      dialled[redial]?.answer("dropped");
    }
    await done;
    expect(dialled).toHaveLength(4);
    expect(lost).toEqual([]);
  });

  test.each([
    ["a follower's connection", LEADER, "C"],
    ["no leader known", null, "B"],
    ["a leader without an address", { ...LEADER, address: null }, "B"],
    ["a leader behind a path prefix", { ...LEADER, address: "http://127.0.0.1:8787/B" }, "B"],
    ["a leader behind TLS", { ...LEADER, address: "https://b.example" }, "B"],
    ["an invalid leader address", { ...LEADER, address: "10.0.0.2:8001" }, "B"],
  ])("a closed peer connection does not trigger a probe of the leader: %s", async (_what, leader, closed) => {
    const { peers, dialled, lost } = watch(leader);
    await peers.connectionClosed(closed);
    expect(dialled).toEqual([]);
    expect(lost).toEqual([]);
  });

  test("the leader is still probed after a disconnect if its address ends in a slash", async () => {
    const { peers, dialled } = watch({ ...LEADER, address: "http://10.0.0.2:8001/" });
    void peers.connectionClosed("B");
    expect(dialled).toHaveLength(1);
  });

  test.each([
    ["another leader", { id: "C", term: 4, address: "http://10.0.0.3:8002" }],
    ["the same node in a later term", { ...LEADER, term: 4 }],
    ["no leader", null],
  ])(
    "a refused probe of the old leader is ignored if the leader has meanwhile changed to %s",
    async (_what, later) => {
      const { peers, dialled, lost, world } = watch();
      const done = peers.connectionClosed("B");
      world.leader = later;
      dialled[0]?.answer("refused");
      await done;
      expect(lost).toEqual([]);
    },
  );

  test("only one probe of the leader runs at a time, and a later disconnect starts a new probe", async () => {
    const { peers, dialled } = watch();
    const first = peers.connectionClosed("B");
    await peers.connectionClosed("B");
    expect(dialled).toHaveLength(1);
    dialled[0]?.answer("accepted");
    await first;
    void peers.connectionClosed("B");
    expect(dialled).toHaveLength(2);
  });
});

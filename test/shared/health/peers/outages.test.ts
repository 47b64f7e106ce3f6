import { describe, expect, test } from "vitest";
import { logText } from "../../../../shared/health/log/log-text.ts";
import type { TransportFailure } from "../../../../shared/replica/ports.ts";
import type { Machine } from "../../../support/virtual/machine.ts";
import { cluster, World } from "../../../support/virtual/world.ts";

/** Returns the machine's log lines about unreachable peers. */

function said(machine: Machine): string[] {
  return machine.events
    .filter(({ type }) => type === "peer-unreached" || type === "peer-reached")
    .map((trace) => logText(machine.id, trace));
}

describe("a peer that is not reached", () => {
  test("an unreachable peer is logged once with its address and the cause, and again when it is back", {
    tags: "long",
  }, async () => {
    const world = await cluster();
    const { leader } = world;
    const [lost, other] = world.followers as [Machine, Machine];
    for (const machine of world.machines) machine.events = [];
    lost.crash();
    await world.run(4_000);
    expect(said(leader)).toEqual([]);
    await world.run(60_000);
    const { id, address } = lost;
    const unreached = `[Node ${leader.id}] Cannot reach ${id}: ${address} refuses connections`;
    expect(said(leader)).toEqual([unreached]);
    expect(leader.raft.peers.find((peer) => peer.id === id)?.problem).toBe("refuses connections");
    expect(leader.raft.peers.find((peer) => peer.id === other.id)).not.toHaveProperty("problem");

    await lost.start();
    await world.until(() => said(leader).length > 1);
    expect(said(leader)).toEqual([unreached, `[Node ${leader.id}] Reconnected to ${id} at ${address}`]);
    expect(leader.raft.peers.find((peer) => peer.id === id)).not.toHaveProperty("problem");
    // The other follower logs nothing, because it sends no RPCs to the crashed follower.
    expect(said(other)).toEqual([]);
  });

  test.each<readonly [TransportFailure, string]>([
    ["unresolved", "has a name that cannot be resolved"],
    ["timeout", "does not answer"],
    ["broken", "breaks off connections"],
  ])(
    "the log line for an unreachable peer describes the failure %s in plain words",
    async (failure, words) => {
      const world = await cluster();
      const { leader } = world;
      const [lost] = world.followers as [Machine];
      world.fate = (_rpc, to) => (to === lost ? { failure } : "arrives");
      await world.until(() => said(leader).length > 0);
      expect(said(leader)).toEqual([`[Node ${leader.id}] Cannot reach ${lost.id}: ${lost.address} ${words}`]);
    },
  );

  test("a peer that was never reached is logged by its address, without an id", async () => {
    const world = new World(["A", "B", "C"]);
    const [A, B] = world.machines as [Machine, Machine];
    await A.start();
    await B.start();
    await world.until(() => said(A).length > 0);
    expect(said(A)).toEqual(["[Node A] Cannot reach a peer: http://c.example refuses connections"]);
  });

  test("a peer is not logged as unreachable if RPCs to it fail only occasionally", async () => {
    const world = await cluster();
    const { leader } = world;
    const [lost] = world.followers as [Machine];
    for (let round = 0; round < 10; round++) {
      world.fate = (_rpc, to) => (to === lost ? { failure: "broken" } : "arrives");
      await world.run(1_000);
      world.fate = () => "arrives";
      await world.run(1_000);
    }
    expect(said(leader)).toEqual([]);
  });

  test("a forwarded command has the outcome `none` if the leader's host name does not resolve", async () => {
    const world = await cluster();
    const { leader } = world;
    const [node] = world.followers as [Machine];
    world.fate = ({ from }, to) => (from === node && to === leader ? { failure: "unresolved" } : "arrives");
    const command = node.execute("SET x=1", { timeoutMs: 1_000 });
    await world.until(() => !command.isPending);
    expect(() => command.value).toThrow(
      expect.objectContaining({ details: expect.objectContaining({ outcome: "none" }) }),
    );
  });
});

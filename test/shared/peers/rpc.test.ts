import { describe, expect, test } from "vitest";
import {
  append,
  bodyOf,
  exchangeAs,
  messagesOf,
  noop,
  withoutChecksum,
} from "../../support/virtual/by-hand.ts";
import type { Machine } from "../../support/virtual/machine.ts";
import { cluster, World } from "../../support/virtual/world.ts";

/** Tests RPCs between nodes: when they are sent and answered, and how invalid responses are handled. */

describe("a reply that is held for the disk", () => {
  test("a reply waits for the disk for at most half an election timeout; the acknowledgement follows in a new RPC", async () => {
    const world = await cluster();
    const [node, other] = world.followers as [Machine, Machine];
    world.isolate(node);
    await world.run(50);
    const { term, raft } = node.status;
    node.storage.stall();
    const reply = exchangeAs(other, node, [
      append(other, term + 1, [raft.lastIndex, term], [noop(term + 1)]),
      { type: "ReadIndex", term: term + 1, readId: 5 },
    ]);
    await world.run(245);
    expect(reply.isPending).toBe(true);
    await world.run(10);
    expect(reply.value.status).toBe(200);
    expect(messagesOf(reply).filter(({ type }) => type === "AppendEntriesResponse")).toEqual([]);

    const rpcs: string[] = [];
    world.heal();
    world.fate = ({ from, body }, to) => {
      if (from === node && to === other) rpcs.push(body);
      return "arrives";
    };
    node.storage.resume();
    await world.run(5);
    expect(rpcs.join()).toContain(`"success":true,"matchIndex":${raft.lastIndex + 1}`);
  });

  test("a reply that waits for the disk does not delay heartbeats", async () => {
    const world = await cluster();
    const [node, other] = world.followers as [Machine, Machine];
    world.isolate(node);
    await world.run(50);
    const { term, raft } = node.status;
    node.storage.stall();
    exchangeAs(world.leader, node, [append(world.leader, term, [raft.lastIndex, term], [noop(term)])]);
    await world.run(5);
    const heartbeat = exchangeAs(world.leader, node, [append(world.leader, term, [raft.lastIndex, term])]);
    await world.run(1);
    expect(messagesOf(heartbeat)).toMatchObject([{ success: true, matchIndex: raft.lastIndex }]);
    expect(other.fatal).toBe(null);
  });
});

test("an RPC with messages names the receiver's store id (data directory id), and a discovery probe does not", async () => {
  const world = new World(["A", "B", "C"]);
  const rpcs: { readonly to: Machine; readonly head: { toStoreId?: string }; readonly isEmpty: boolean }[] =
    [];
  world.fate = ({ body }, to) => {
    const { messages, ...head } = JSON.parse(withoutChecksum(body)) as {
      messages: unknown[];
      toStoreId?: string;
    };
    rpcs.push({ to: to as Machine, head, isEmpty: messages.length === 0 });
    return "arrives";
  };
  for (const machine of world.machines) await machine.start();
  await world.until(() => world.machines.every(({ status }) => status.leader !== null));
  // The nodes have sent both kinds of RPC: discovery probes first, and then messages.
  expect(rpcs.filter(({ isEmpty }) => isEmpty).length).toBeGreaterThan(0);
  expect(rpcs.filter(({ isEmpty }) => !isEmpty).length).toBeGreaterThan(0);
  for (const { to, head, isEmpty } of rpcs) {
    expect(head.toStoreId).toBe(isEmpty ? undefined : to.raft.storeId);
  }
});

test("RPC requests and responses carry the id of their sender's current start (incarnation)", async () => {
  const world = await cluster();
  const { leader } = world;
  const [node] = world.followers as [Machine];
  const replyOf = async () => {
    const reply = exchangeAs(leader, node, []);
    await world.run(1);
    return bodyOf(reply);
  };
  const before = await replyOf();
  expect(before).toMatchObject({ run: expect.stringMatching(/^[0-9a-f]{32}$/) });
  node.crash();
  await node.start();
  const rpcs: unknown[] = [];
  world.fate = ({ from, body }) => {
    if (from === node) rpcs.push(JSON.parse(body));
    return "arrives";
  };
  const after = await replyOf();
  expect(after.run).not.toBe(before.run);
  await world.until(() => rpcs.length > 0);
  expect(rpcs[0]).toMatchObject({ run: after.run });
});

describe("an invalid RPC response", () => {
  const acknowledged = (term: number, matchIndex: number) => ({
    type: "AppendEntriesResponse",
    term,
    success: true,
    matchIndex,
    conflictIndex: 0,
    conflictTerm: 0,
    prevLogIndex: 0,
    round: 1,
  });

  test.each<[string, readonly string[] | null]>([
    ["two-ids-at-one-address", null],
    ["wrong-id", []],
  ])("a response from a different member than the addressed one is rejected (%s)", async (code, peers) => {
    const world = await cluster();
    const { leader } = world;
    const [node, other] = world.followers as [Machine, Machine];
    if (peers !== null) {
      // A later start may have an empty peer list: the addresses then come from the log.
      leader.peers = peers;
      leader.crash();
      await leader.start();
      await world.until(() => leader.status.leader !== null && world.leaders.length === 1);
      if (!leader.leads) exchangeAs(world.leader, leader, [{ type: "TimeoutNow", term: leader.status.term }]);
      await world.until(() => leader.leads && other.status.leader === leader.id);
      await world.run(10);
    }
    const { clusterId, storeId, level, version: release } = other.raft;
    const introduction = { version: level, level, release, clusterId, id: other.id, storeId };
    const messages = [acknowledged(leader.status.term, leader.raft.lastIndex + 1)];
    world.fate = ({ from }, to) => {
      if (from === leader && to === node) {
        return { reply: { status: 200, body: JSON.stringify({ ...introduction, messages }) } };
      }
      return from === leader || to === leader ? "lost" : "arrives";
    };
    leader.events = [];
    const command = leader.execute("SET x=1");
    await world.run(400);
    expect(command.isPending).toBe(true);
    expect(new Set(leader.eventsOf("refused").map((refused) => refused.code))).toEqual(new Set([code]));
    expect(leader.raft.peers.find(({ id }) => id === other.id)?.matchIndex).toBe(leader.raft.lastIndex - 1);
  });

  test.each([
    ["is not JSON", "<html>hello</html>"],
    ["is JSON from another kind of server", '{"ok":true}'],
    ["contains a malformed message", '{"clusterId":null,"id":"B","storeId":"s","messages":[5]}'],
  ])(
    "if a response %s, its address is reported as a problem until a valid response arrives",
    async (_what, body) => {
      const world = new World(["A", "B"]);
      const [A, B] = world.machines as [Machine, Machine];
      world.fate = (_rpc, to) => (to === B ? { reply: { status: 200, body } } : "arrives");
      await A.start();
      await B.start();
      await world.run(2000);
      expect(A.raft.problem).toContain(`${B.address} is not a Raft Lite node`);
      expect(new Set(A.eventsOf("refused").map(({ code }) => code))).toEqual(new Set(["not-a-node"]));
      world.heal();
      await world.until(() => world.leaders.length === 1 && A.raft.problem === null);
    },
  );

  test.each([
    [401, "unauthorized", "the secret is missing or wrong"],
    [403, "raft-routes-closed", "set a secret first"],
    [404, "not-found", "no such route"],
  ])(
    "status %i in response to a discovery probe is reported as a problem, with the peer's detail",
    async (status, code, detail) => {
      const world = new World(["A", "B"]);
      const [A, B] = world.machines as [Machine, Machine];
      const body = JSON.stringify({ code, detail });
      world.fate = (_rpc, to) => (to === B ? { reply: { status, body } } : "arrives");
      await A.start();
      await world.run(1000);
      expect(A.raft.problem).toBe(`${B.address} refuses this node: ${detail}`);
      expect(A.eventsOf("refused")[0]).toMatchObject({ address: B.address, code });
    },
  );
});

test("an RPC that is addressed to another store id is rejected with all its messages", async () => {
  const world = await cluster();
  const [node, other] = world.followers as [Machine, Machine];
  const { term, raft } = node.status;
  const messages = [append(other, term + 1, [raft.lastIndex, term])];
  const reply = exchangeAs(other, node, messages, { toStoreId: "another" });
  const right = exchangeAs(other, node, [], { toStoreId: raft.storeId });
  await world.run(1);
  expect(reply.value.status).toBe(403);
  expect(bodyOf(reply)).toMatchObject({ code: "wrong-store" });
  expect(right.value.status).toBe(200);
  expect(node.status.term).toBe(term);
});

describe("an address that does not answer", () => {
  test("an unreachable address is retried with a backoff of up to one second", async () => {
    const world = new World(["A", "B"]);
    const [A] = world.machines as [Machine];
    const times: number[] = [];
    world.fate = () => {
      times.push(world.now);
      return "arrives";
    };
    await A.start();
    await world.run(6000);
    const pauses = times.slice(1).map((at, i) => Math.round((at - (times[i] ?? 0)) / 100) * 100);
    expect(pauses.slice(0, 6)).toEqual([200, 400, 800, 1000, 1000, 1000]);
  });

  test("an unreachable address is retried at once when an unidentified peer calls", async () => {
    const world = new World(["A", "B", "C"]);
    const [A, B, C] = world.machines as [Machine, Machine, Machine];
    await A.start();
    await B.start();
    await world.until(() => world.leaders.length === 1);
    await world.run(5000);
    const since = world.now;
    await C.start();
    await world.until(() => world.leader.knowsAll && C.raft.clusterId !== null);
    expect(world.now - since).toBeLessThan(200);
  });
});

test("a node answers a caller with an unknown id, but keeps no state for it", async () => {
  const world = await cluster();
  const [node, other] = world.followers as [Machine, Machine];
  const { term, raft } = node.status;
  for (let i = 0; i < 20; i++) {
    const id = `Z${i}`;
    const vote = {
      type: "RequestVote",
      term: term + 1,
      candidateId: id,
      lastLogIndex: raft.lastIndex,
      lastLogTerm: term,
    };
    const reply = exchangeAs(other, node, [{ ...vote, preVote: true }], { id, storeId: "z" });
    await world.run(1);
    expect(messagesOf(reply)).toMatchObject([{ type: "RequestVoteResponse", voteGranted: false }]);
  }
  const rpcs = new Set<string>();
  world.fate = ({ from, address }) => {
    if (from === node) rpcs.add(address);
    return "arrives";
  };
  await world.run(2000);
  expect([...rpcs].filter((address) => address.includes("z"))).toEqual([]);
  expect(node.status).toMatchObject({ term, leader: world.leader.id });
});

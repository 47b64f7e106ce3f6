import { describe, expect, test } from "vitest";
import { exchangeAs } from "../../../support/virtual/by-hand.ts";
import { configurationOf, directoryOf, introduction, listOf } from "../../../support/virtual/directory.ts";
import type { Machine } from "../../../support/virtual/machine.ts";
import { addressOf } from "../../../support/virtual/machine.ts";
import { cluster, isCaughtUp } from "../../../support/virtual/world.ts";

/** Tests members whose address differs from the address that their peers have. */

const MOVED = "http://moved.example";

describe("a member that comes back at another address", () => {
  test("a member that restarts at a new address with its own data directory rejoins the cluster", async () => {
    const world = await cluster();
    const [moved, other] = world.followers as [Machine, Machine];
    moved.crash();
    await world.answer(world.leader.execute("SET x=1"));
    moved.address = MOVED;
    await moved.start();
    await world.until(() => isCaughtUp(world, moved));
    expect(world.leader.raft.peers.map(({ address }) => address).sort()).toEqual(
      [other.address, MOVED].sort(),
    );

    // Crash the other follower, so that the next write needs the moved member's acknowledgement.
    other.crash();
    await world.answer(world.leader.execute("SET x=2"));
  });

  test("a member at a new address can become leader and receives forwarded commands", async () => {
    const world = await cluster();
    const [moved, other] = world.followers as [Machine, Machine];
    moved.crash();
    moved.address = MOVED;
    await moved.start();
    await world.until(() => isCaughtUp(world, moved));
    world.leader.crash();
    await world.until(() => world.leaders.length > 0);
    for (const node of [moved, other]) await world.answer(node.execute(`SET ${node.id}=1`));
  });

  test("two members can swap their addresses", async () => {
    const world = await cluster();
    const [one, two] = world.followers as [Machine, Machine];
    const { leader } = world;
    for (const machine of [one, two]) machine.crash();
    [one.address, two.address] = [two.address, one.address];
    one.peers = [leader.id, one.id];
    two.peers = [leader.id, two.id];
    await one.start();
    await two.start();
    await world.until(() => world.machines.every((machine) => isCaughtUp(world, machine)));
    await world.answer(world.leader.execute("SET x=1"));
  });
});

test("no Raft message is sent to a newly announced address until the member has responded at that address", async () => {
  const world = await cluster();
  const { leader } = world;
  const [lost, other] = world.followers as [Machine, Machine];
  const { storeId } = lost.raft;
  lost.crash();
  const heard: { readonly messages: readonly unknown[] }[] = [];
  const outsider = {
    version: 1,
    clusterId: leader.raft.clusterId,
    id: lost.id,
    storeId: "another",
    messages: [],
  };
  world.fate = ({ address, body }) => {
    if (address !== MOVED) return "arrives";
    heard.push(JSON.parse(body) as { messages: unknown[] });
    return { reply: { status: 200, body: JSON.stringify(outsider) } };
  };
  exchangeAs(other, leader, [], { id: lost.id, storeId, address: MOVED });
  await world.run(10_000);
  expect(heard.length).toBeGreaterThan(0);
  expect(heard.flatMap(({ messages }) => messages)).toEqual([]);
  expect(leader.raft.peers.find(({ id }) => id === lost.id)?.address).toBe(lost.address);
});

describe("the address that a member announces", () => {
  /** Creates the peer directory of node N, which cannot reach member B at the address in its peer list. */
  function missing(usual = addressOf("B")) {
    const directory = directoryOf([{ address: usual, id: "B" }], { clusterId: "cluster" });
    directory.setConfiguration(configurationOf(["N", "B"]));
    directory.discovery.recordNoAnswer(usual);
    const B = (address?: string) =>
      introduction("B", { clusterId: "cluster", ...(address !== undefined && { address }) });
    const asked = (address: string, from?: string) => {
      directory.recordRpc(B(address), "", from);
      for (let rpc = 0; rpc < 3; rpc++) directory.known.moved.recordOutcome("B", false);
      return directory.discovery.addressesToAsk().filter((one) => one !== usual);
    };
    return { directory, B, asked };
  }

  test.each([
    [":8003", "10.0.0.7", "http://10.0.0.7:8003"],
    [":8003", "::ffff:10.0.0.7", "http://10.0.0.7:8003"],
    [":8003", "fd00::7", "http://[fd00::7]:8003"],
    ["https://b.example/raft/", "10.0.0.7", "https://b.example/raft"],
  ])("the address %s, announced from %s, resolves to %s", (address, from, url) => {
    expect(missing().asked(address, from)).toEqual([url]);
  });

  test.each([
    [":8003", undefined],
    [":nonsense", "10.0.0.7"],
    ["ftp://b.example", "10.0.0.7"],
    ["b.example:1", "10.0.0.7"],
    ["http://", "10.0.0.7"],
  ])("the unusable address %s, announced from %s, is ignored", (address, from) => {
    expect(missing().asked(address, from)).toEqual([]);
  });

  test("an announced address is ignored if it drops TLS, or if it is only a port and the member is behind a proxy", () => {
    expect(missing("https://b.example").asked("http://b.example:1")).toEqual([]);
    expect(missing("https://b.example").asked(":1", "10.0.0.7")).toEqual([]);
    expect(missing("https://b.example").asked("https://c.example")).toEqual(["https://c.example"]);
    expect(missing("http://proxy.example/B").asked(":1", "10.0.0.7")).toEqual([]);
  });

  test("a node switches back from a peer's announced address as soon as the address in the peer list works again", () => {
    const { directory, B, asked } = missing();
    expect(directory.known.addressOf("B")).toBe(addressOf("B"));
    expect(asked(MOVED)).toEqual([MOVED]);
    expect(directory.known.addressOf("B")).toBe(addressOf("B"));
    expect(directory.recordAnswer(MOVED, B(MOVED))).toBe(null);
    expect(directory.known.addressOf("B")).toBe(MOVED);
    directory.discovery.setIncarnationKnown(B(MOVED).storeId, true);
    expect(directory.discovery.addressesToAsk()).toEqual([addressOf("B")]);
    expect(directory.recordAnswer(addressOf("B"), B(MOVED))).toBe(null);
    expect(directory.known.addressOf("B")).toBe(addressOf("B"));
    expect(directory.discovery.addressesToAsk()).toEqual([]);
  });

  test("a node tries an unreachable member's announced address only if that address changed since the last contact", () => {
    const { directory, B, asked } = missing("http://10.0.0.7:9003");
    directory.recordAnswer("http://10.0.0.7:9003", B(":8003"));
    expect(asked(":8003", "10.0.0.7")).toEqual([]);
    expect(asked(":8004", "10.0.0.7")).toEqual(["http://10.0.0.7:8004"]);
    expect(asked(":8003", "10.0.0.8")).toEqual(["http://10.0.0.8:8003"]);
  });

  test("a newly announced address is used even if the member announced it from its old address", () => {
    const { directory, B, asked } = missing();
    directory.recordAnswer(addressOf("B"), B(addressOf("B")));
    directory.recordAnswer(addressOf("B"), B(MOVED));
    expect(asked(MOVED)).toEqual([MOVED]);
  });

  test("if a member announces only a port and sends an RPC from a new host, that port is tried on the new host", () => {
    const { directory, B, asked } = missing("http://10.0.0.7:8003");
    directory.recordAnswer("http://10.0.0.7:8003", B(":8003"));
    directory.recordRpc(B(":8003"), "", "10.0.0.7");
    expect(asked(":8003", "10.0.0.8")).toEqual(["http://10.0.0.8:8003"]);
  });

  test("a node does not switch to a member's new address if its proxy still reached the member after the move", () => {
    const { directory, B, asked } = missing("http://proxy.example");
    directory.recordAnswer("http://proxy.example", B(addressOf("B")));
    directory.recordAnswer("http://proxy.example", B(MOVED));
    expect(asked(MOVED)).toEqual([]);
  });

  test.each([
    ["a proxy is not bypassed", "http://10.0.0.7:9003", "10.0.0.7", []],
    ["a move is followed", "http://10.0.0.7:8003", "10.0.0.8", ["http://10.0.0.8:8003"]],
  ])("if a member has responded only when it was discovered, %s", (_, usual, from, tried) => {
    const directory = directoryOf([{ address: usual, id: null }]);
    expect(directory.recordAnswer(usual, introduction("B", { address: ":8003" }))).toBe(null);
    directory.setConfiguration(configurationOf(["N", "B"]));
    directory.recordRpc(introduction("B", { clusterId: "cluster", address: ":8003" }), "", from);
    for (let rpc = 0; rpc < 3; rpc++) directory.known.moved.recordOutcome("B", false);
    expect(directory.discovery.addressesToAsk().filter((one) => one !== usual)).toEqual(tried);
  });

  test("after a restart, a proxy is not bypassed for a member that has responded there only once", () => {
    const proxy = "http://10.0.0.7:9003";
    const B = introduction("B", { clusterId: "cluster", address: ":8003" });
    const directory = directoryOf([{ address: proxy, id: null }]);
    directory.setConfiguration(configurationOf(["N", "B"]));
    expect(directory.recordAnswer(proxy, B)).toBe(null);
    directory.recordRpc(B, "", "10.0.0.7");
    for (let rpc = 0; rpc < 3; rpc++) directory.known.moved.recordOutcome("B", false);
    expect(directory.discovery.addressesToAsk().filter((one) => one !== proxy)).toEqual([]);
  });

  test("a proxy that passes for the member is not bypassed when a leader stores the address behind it", () => {
    const proxy = "http://10.0.0.9:8003";
    const { directory, B } = missing(proxy);
    directory.recordRpc(B(":8003"), "", "10.0.0.9");
    directory.recordAnswer(proxy, B(":8003"));
    const configuration = configurationOf(["N", "B"]);
    const slots = configuration.slots.map((slot) =>
      slot.id === "B" ? { ...slot, address: "http://10.0.0.7:8003" } : slot,
    );
    directory.setConfiguration({ ...configuration, slots });
    for (let rpc = 0; rpc < 3; rpc++) directory.known.moved.recordOutcome("B", false);
    expect(directory.discovery.addressesToAsk()).toEqual([proxy]);
  });

  test("announced addresses are recorded from requests and responses, even while they are not needed", () => {
    const { directory, B } = missing();
    expect(directory.known.moved.announced).toEqual([]);
    directory.recordAnswer(addressOf("B"), B("http://clients.example"));
    expect(directory.known.moved.announced).toEqual(["http://clients.example"]);
    directory.recordRpc(B(":8003"), "", "10.0.0.7");
    expect(directory.known.moved.announced).toEqual(["http://10.0.0.7:8003"]);
    expect(directory.known.addressOf("B")).toBe(addressOf("B"));
  });

  test("an address is not recorded if a non-member or a node with another data directory announces it", () => {
    const { directory } = missing();
    const claims = [
      introduction("X", { clusterId: "cluster", address: MOVED }),
      introduction("B", { address: MOVED }),
    ];
    for (const claim of claims) directory.recordRpc(claim, "");
    for (let rpc = 0; rpc < 3; rpc++) directory.known.moved.recordOutcome("B", false);
    expect(directory.discovery.addressesToAsk()).toEqual(listOf("B").map(({ address }) => address));
  });
});

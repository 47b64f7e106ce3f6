import { describe, expect, test } from "vitest";
import type { ReplySlot } from "../../../shared/peers/peer-link.ts";
import { PeerLink } from "../../../shared/peers/peer-link.ts";
import type { AppendEntries, AppendEntriesResponse, RequestVote } from "../../../shared/raft/types.ts";
import type { Forward, NodeMessage } from "../../../shared/replica/messages.ts";
import type { SendQueue } from "../../../shared/replica/ports.ts";
import { ack, append, requestVote, voteReply } from "../raft/support/messages.ts";
import { entriesOf } from "../raft/support/settings.ts";

const heartbeat = (round = 1): AppendEntries => append("A", 1, [5, 1], [], { round });
const entries = (first: number, count: number, size = 100): AppendEntries =>
  append(
    "A",
    1,
    [first - 1, 1],
    entriesOf(Array(count).fill(1), first).map((one) => ({ ...one, size })),
  );
const vote = (term: number): RequestVote => requestVote("A", term, [5, 1]);
const forward = (rpc: number, bytes: number): Forward => ({
  type: "Forward",
  from: "A",
  to: "N",
  boot: 1,
  call: rpc,
  commands: [{ sequence: rpc, floor: 1, schema: 1, bytes: new Uint8Array(bytes) }],
});

function link(...messages: readonly NodeMessage[]): PeerLink {
  const made = new PeerLink();
  for (const message of messages) made.add(message, false);
  return made;
}

test.for([
  { name: "new entries are pipelined behind a large value", first: 7, rpcAt: 110 },
  { name: "entries that are already in flight wait for their RPC to end", first: 6, rpcAt: Infinity },
])("$name", ({ first, rpcAt }) => {
  const made = link(entries(6, 1, 600_000));
  const earlier = { queue: "entries", startedAt: 0, bytes: 0 } as const;
  made.window.begin(earlier, true);
  made.window.end(earlier, true, 80);
  made.take("entries");
  const rpc = { queue: "entries", startedAt: 100, bytes: 600_000 } as const;
  made.window.begin(rpc, true);

  made.add(entries(first, 1), false);
  expect(made.rpcAt("entries")).toBe(rpcAt);
  made.window.end(rpc, true, 200);
  expect(made.rpcAt("entries")).toBe(-Infinity);
});

describe("a peer link that holds back repeated entries", () => {
  /** Returns a link to a peer 80 ms away, with the entries 6 to 10 and 11 to 15 in flight, and 3 to 4 queued. */
  function holding() {
    const made = link();
    const send = (startedAt: number) => {
      const rpc = { queue: "entries", startedAt, bytes: 0 } as const;
      made.take("entries");
      made.window.begin(rpc, true);
      return rpc;
    };
    made.window.end(send(0), true, 80);
    made.add(entries(6, 5), false);
    const first = send(100);
    made.add(entries(11, 5), false);
    const second = send(110);
    made.add(entries(3, 2), false);
    return { made, send, first, second };
  }

  test.for([
    { outcome: "succeeded", succeeded: true },
    { outcome: "failed", succeeded: false },
  ])("sends them when the last RPC in flight has $outcome", ({ succeeded }) => {
    const { made, first, second } = holding();
    made.window.end(first, true, 180);
    expect(made.rpcAt("entries")).toBe(Infinity);
    made.window.end(second, succeeded, 190);
    expect(made.rpcAt("entries")).toBe(-Infinity);
  });

  test("pipelines their successors, although it has sent higher indexes before", () => {
    const { made, send, first, second } = holding();
    made.window.end(first, true, 180);
    made.window.end(second, true, 190);
    send(200);
    made.add(entries(5, 1), false);
    expect(made.rpcAt("entries")).toBe(210);
  });

  test("still pipelines heartbeats, which do not release the entries", () => {
    const { made } = holding();
    made.add({ ...heartbeat(1), prevLogIndex: 2 }, false);
    made.take("control");
    made.window.begin({ queue: "control", startedAt: 120, bytes: 0 }, true);
    made.add(heartbeat(2), false);
    expect([made.rpcAt("control"), made.rpcAt("entries")]).toEqual([130, Infinity]);
  });
});

describe("the two send queues of a peer link", () => {
  test("log entries go into the `entries` send queue, and other messages go into the `control` send queue", () => {
    const made = link(heartbeat(), entries(6, 2), vote(2), forward(1, 10), {
      ...heartbeat(),
      type: "TimeoutNow",
    });
    expect(made.take("entries")).toEqual([entries(6, 2)]);
    expect(made.take("control").map(({ type }) => type)).toEqual([
      "AppendEntries",
      "RequestVote",
      "Forward",
      "TimeoutNow",
    ]);
  });

  test("an in-flight RPC blocks only its own send queue, not the other queue", () => {
    const made = link(entries(7, 1), heartbeat());
    const rpc = { queue: "entries", startedAt: 0, bytes: 100 } as const;
    made.window.begin(rpc, false);
    expect(made.rpcAt("entries")).toBe(Number.POSITIVE_INFINITY);
    expect(made.rpcAt("control")).toBeLessThan(0);
    made.window.end(rpc, true, 1);
    expect(made.rpcAt("entries")).toBeLessThan(0);
  });

  test("a link is empty when it has no queued message and no RPC in flight", () => {
    const made = link(heartbeat());
    const rpc = { queue: "control", startedAt: 0, bytes: 0 } as const;
    expect(made.isEmpty).toBe(false);
    made.take("control");
    made.window.begin(rpc, false);
    expect(made.isEmpty).toBe(false);
    made.window.end(rpc, true, 1);
    expect(made.isEmpty).toBe(true);
    expect(made.rpcAt("control")).toBe(Number.POSITIVE_INFINITY);
  });

  test("one RPC carries at most 4,096 entries", () => {
    const made = link(...Array.from({ length: 5 }, (_, i) => entries(6 + 1024 * i, 1024)));
    expect(made.take("entries")).toHaveLength(4);
  });

  test.each<[string, NodeMessage[], SendQueue]>([
    ["entries", Array.from({ length: 5 }, (_, i) => entries(6 + i, 1, 700_000)), "entries"],
    ["Forward messages", Array.from({ length: 5 }, (_, i) => forward(i, 700_000)), "entries"],
  ])("one RPC carries as many %s as fit, but at least one", (_what, messages, queue) => {
    const made = link(...messages);
    const taken = [];
    for (let batch = made.take(queue); batch.length > 0; batch = made.take(queue)) {
      taken.push(batch.length);
    }
    expect(taken).toEqual([2, 2, 1]);
    const large = link(queue === "entries" ? entries(6, 1, 9 << 20) : forward(1, 9 << 20));
    expect(large.take(queue)).toHaveLength(1);
  });
});

describe("superseded messages", () => {
  test("a new heartbeat or vote request replaces the queued one", () => {
    expect(link(heartbeat(1), vote(2), heartbeat(2), vote(3)).take("control")).toEqual([
      heartbeat(2),
      vote(3),
    ]);
  });

  test("queued entries, responses and commands are not replaced by newer messages", () => {
    const all = [entries(6, 1), entries(7, 1)];
    const others = [forward(1, 1), forward(2, 1), ack("A", 1, 5), ack("A", 1, 6)];
    const made = link(...all, ...others, heartbeat());
    expect(made.take("entries")).toEqual(all);
    expect(made.take("control")).toEqual([...others, heartbeat()]);
  });

  test("queued entries are replaced when the leader resends from their index", () => {
    const made = link(entries(6, 2), entries(8, 2), entries(10, 2));
    made.add(entries(8, 4), false);
    expect(made.take("entries")).toEqual([entries(6, 2), entries(8, 4)]);
  });

  test("a new heartbeat is still sent if the previous one is already in flight", () => {
    const made = link(heartbeat(1));
    expect(made.take("control")).toEqual([heartbeat(1)]);
    made.add(heartbeat(2), false);
    expect(made.take("control")).toEqual([heartbeat(2)]);
  });
});

describe("the reply to a peer's RPC", () => {
  const acknowledged: AppendEntriesResponse = ack("A", 1, 7);
  const granted = voteReply("A", 2, true);

  interface Open {
    readonly slot: ReplySlot;
    readonly sent: (readonly NodeMessage[])[];
  }

  function open(made: PeerLink, queue: SendQueue): Open {
    const sent: (readonly NodeMessage[])[] = [];
    const slot: ReplySlot = {
      queue,
      messages: [],
      waitsFor: 0,
      deadline: 100,
      send: (messages) => sent.push(messages),
    };
    made.open(slot);
    return { slot, sent };
  }

  test("an RPC's reply carries response messages, but no requests", () => {
    const made = link();
    const { slot, sent } = open(made, "control");
    made.add(granted, false);
    made.add(vote(3), false);
    made.close(slot);
    expect(sent).toEqual([[granted]]);
    expect(made.take("control")).toEqual([vote(3)]);
    expect(made.take("entries")).toEqual([]);
  });

  test("an RPC's reply is sent only once", () => {
    const made = link();
    const { slot, sent } = open(made, "control");
    made.close(slot);
    made.close(slot);
    expect(sent).toEqual([[]]);
    expect(made.slots).toEqual([]);
  });

  test("acknowledgements travel in the reply to an `entries` RPC, and other responses in the reply to a `control` RPC", () => {
    const made = link();
    const control = open(made, "control");
    const other = open(made, "entries");
    made.add(acknowledged, false);
    made.add(granted, false);
    made.close(control.slot);
    made.close(other.slot);
    expect(control.sent).toEqual([[granted]]);
    expect(other.sent).toEqual([[acknowledged]]);
  });

  test("a response message travels in the pending reply to any RPC of the peer, rather than in a new RPC", () => {
    const made = link();
    const { slot, sent } = open(made, "control");
    made.add(acknowledged, false);
    made.close(slot);
    expect(sent).toEqual([[acknowledged]]);
    expect(made.take("control")).toEqual([]);
  });

  test("an RPC reply that is held until a disk sync carries only the messages that need that sync", () => {
    const made = link();
    const held = open(made, "entries");
    held.slot.waitsFor = 3;
    made.add(granted, false);
    expect(made.take("control")).toEqual([granted]);
    made.add(acknowledged, true);
    made.close(held.slot);
    expect(held.sent).toEqual([[acknowledged]]);
  });

  test("an RPC reply that is sent at once carries no message that must wait for a disk sync", () => {
    const made = link();
    const { slot, sent } = open(made, "entries");
    made.add(acknowledged, true);
    made.close(slot);
    expect(sent).toEqual([[]]);
    expect(made.take("control")).toEqual([acknowledged]);
  });

  test("a peer link does not count as empty while a reply is pending", () => {
    const made = link();
    const { slot } = open(made, "control");
    expect(made.isEmpty).toBe(false);
    made.close(slot);
    expect(made.isEmpty).toBe(true);
  });
});

test("a ReadIndex request is never sent in an RPC's reply, because the reply may reach a replaced leader", () => {
  const made = new PeerLink();
  const slot: ReplySlot = { queue: "control", messages: [], waitsFor: 0, deadline: 0, send: () => undefined };
  made.open(slot);
  made.add({ type: "ReadIndex", from: "N", to: "A", term: 1, readId: 1 }, false);
  expect([slot.messages.length, made.take("control").length]).toEqual([0, 1]);
});

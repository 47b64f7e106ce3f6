import { expect, test } from "vitest";
import { ack, append, requestVote } from "../support/messages.ts";
import type { SoloOptions } from "../support/solo.ts";
import { leader, Solo, sent, spans } from "../support/solo.ts";

/**
 * Tests that a leader defers entries for spare followers, which its quorum does not need. The leader's log initially ends at
 * index 2.
 */

const thriftyMs = 15;
type Work = ReturnType<Solo["step"]>;

function thrifty(options: SoloOptions = {}): Solo {
  const node = leader({ ...options, settings: { thriftyMs, commitNoticeMs: 2, ...options.settings } });
  node.timeout();
  node.timeout();
  return node;
}

const acks = (node: Solo, ids: string, rest = {}) =>
  node.receive(...[...ids].map((id) => ack(id, node.view.term, node.view.lastIndex, rest)));

/** Returns the ids of the followers to which `work` sends entries. */
const called = (work: Work) =>
  sent(work, "AppendEntries")
    .flatMap(({ to, range }) => (range.last < range.first ? [] : to))
    .join("");

/**
 * Proposes and persists an entry, which the followers `ids` then acknowledge. Returns the followers to which the leader sent
 * it.
 */
function put(node: Solo, ids: string): string {
  const to = called(node.propose());
  node.persist();
  acks(node, ids);
  node.sleep(1);
  return to;
}

test.each([
  ["AB", "A"],
  ["BA", "B"],
  ["CADB", "AC"],
])(
  "after followers acknowledge in the order %s, the leader sends the next entries only to %s",
  (order, needed) => {
    const node = thrifty({ peers: [...order].sort() });
    expect(put(node, order)).toHaveLength(order.length);
    expect([put(node, needed), put(node, needed)]).toEqual([needed, needed]);
    expect(node.view.commitIndex).toBe(5);
  },
);

test("a leader sends entries to all followers if `thriftyMs` is unset, or until a commit shows which are fastest", () => {
  const plain = leader();
  expect([put(plain, "AB"), put(plain, "AB")]).toEqual(["AB", "AB"]);
  const distant = thrifty();
  expect([put(distant, ""), put(distant, "")]).toEqual(["AB", "AB"]);
});

test("a leader defers entries for neither follower if its own disk is slower than both followers", () => {
  const node = thrifty();
  node.propose();
  acks(node, "AB");
  node.persist();
  expect(put(node, "AB")).toBe("AB");
});

test("a follower outside the fastest quorum gets its deferred entries and the commit index later, in one message", () => {
  const node = thrifty();
  const since = node.now;
  for (const ids of ["AB", "A", "A"]) put(node, ids);
  expect(sent(node.timeout(), "AppendEntries").map(({ to }) => to)).toEqual(["A"]);
  const messages = sent(node.timeout(), "AppendEntries");
  expect(node.now - since).toBe(thriftyMs);
  expect(messages).toMatchObject([{ to: "B", leaderCommit: 5 }]);
  expect(spans(messages)).toEqual(["3: 4..5"]);
});

test("after a single put, the commit index reaches all followers without extra delay", () => {
  const node = thrifty();
  put(node, "AB");
  expect(sent(node.timeout(), "AppendEntries")).toMatchObject([{ leaderCommit: 3 }, { leaderCommit: 3 }]);
});

test("under sequential puts, deferred entries reach the slower follower with a later put, without a timer", () => {
  const node = thrifty();
  put(node, "AB");
  expect(Array.from({ length: 10 }, () => put(node, "A"))).toEqual([...Array(9).fill("A"), "AB"]);
  expect(put(node, "A")).toBe("A");
});

test("if the only follower that gets entries at once stalls, one commit is delayed until the other follower takes over", () => {
  const node = thrifty();
  const since = node.now;
  put(node, "AB");
  expect(put(node, "")).toBe("A");
  while (called(node.timeout()) !== "B") expect(node.now - since).toBeLessThan(thriftyMs);
  acks(node, "B");
  expect(node.view.commitIndex).toBe(4);
  expect([put(node, "B"), put(node, "B")]).toEqual(["AB", "B"]);
});

test("entries that are deferred for a follower do not count as acknowledged by it", () => {
  const node = thrifty();
  put(node, "AB");
  expect([put(node, ""), put(node, "")]).toEqual(["A", "A"]);
  expect(node.view.commitIndex).toBe(3);
  expect(node.receive(ack("A", node.view.term, 4)).commit).toEqual({ first: 4, last: 4 });
});

test("a read's heartbeat round goes to all followers, including those whose entries are deferred", () => {
  const node = thrifty();
  put(node, "AB");
  put(node, "A");
  expect(spans(sent(node.step({ type: "read", readId: 1 }), "AppendEntries"))).toEqual(["4", "3"]);
});

test.each([
  [
    "forwards a command",
    (node: Solo) => node.step({ type: "propose", proposals: [{ size: 1 }], awaitedBy: "B" }),
  ],
  [
    "reads",
    (node: Solo) => node.receive({ type: "ReadIndex", from: "B", to: "N", term: node.view.term, readId: 1 }),
  ],
])("after a follower %s, the leader sends it entries without deferral for one second", (_what, ask) => {
  const node = thrifty();
  put(node, "AB");
  put(node, "A");
  expect(called(ask(node))).toContain("B");
  node.sleep(990);
  expect([put(node, "AB"), put(node, "AB")]).toEqual(["AB", "AB"]);
  node.sleep(20);
  expect([put(node, "AB"), put(node, "A")]).toEqual(["AB", "A"]);
});

test("a leader does not defer entries for the target of a leadership transfer", () => {
  const node = thrifty();
  put(node, "AB");
  put(node, "A");
  expect(called(node.step({ type: "transfer", to: "B" }))).toBe("B");
  expect(sent(acks(node, "B"), "TimeoutNow", "B")).toHaveLength(1);
});

test("a leader sends large entries to all followers at once, without deferring them", () => {
  const node = thrifty();
  put(node, "AB");
  const propose = () => called(node.step({ type: "propose", proposals: [{ size: 100_000 }] }));
  expect([propose(), propose()]).toEqual(["A", "AB"]);
});

test("a lagging follower keeps catching up while the leader defers new entries for slower followers", () => {
  const node = thrifty({ settings: { maxMessageEntries: 1, maxInflightMessages: 1 } });
  for (let puts = 0; puts < 3; puts++) {
    node.sleep(thriftyMs);
    put(node, "A");
  }
  put(node, "A");
  expect(spans(sent(node.receive(ack("B", node.view.term, 3)), "AppendEntries", "B"))).toEqual(["3: 4..4"]);
});

test("a normal-priority follower gets entries at once, even if a low-priority follower acknowledges faster", () => {
  const node = thrifty();
  node.propose();
  node.persist();
  acks(node, "A", { lowPriority: true });
  expect(called(node.propose())).toBe("AB");
});

test("if both followers have low election priority, the leader still defers entries for one of them", () => {
  const node = thrifty();
  acks(node, "AB", { lowPriority: true });
  node.propose();
  node.persist();
  acks(node, "AB", { lowPriority: true });
  expect(called(node.propose())).toBe("A");
});

/** Whether a follower of A campaigns at once when B, which lacks the last entry, asks for its pre-vote. */
function campaignsForSpare(
  loss: "none" | "silence" | "crash",
  options: SoloOptions = {},
  rest = {},
): boolean {
  const node = new Solo({ ...options, log: [1, 1], settings: { thriftyMs, ...options.settings } });
  node.receive(append("A", 1, [2, 1]));
  if (loss === "silence") node.sleep(node.core.electionTimeoutMs());
  if (loss === "crash") node.step({ type: "peer-lost", peer: "A" });
  node.receive(requestVote("B", 2, [1, 1], { preVote: true, ...rest }));
  return sent(node.step({ type: "deadline" }), "RequestVote").length > 0;
}

test.each(["silence", "crash"] as const)(
  "if a lagging follower detects the leader's %s first, its pre-vote makes the up-to-date follower campaign",
  (loss) => {
    const low = { settings: { electionPriority: "low" } } as const;
    expect(campaignsForSpare(loss)).toBe(true);
    expect(campaignsForSpare(loss, low, { lowPriority: true })).toBe(true);
    expect(campaignsForSpare(loss, low)).toBe(false);
    expect(campaignsForSpare(loss, { peers: ["A", "B", "C", "D"] })).toBe(false);
  },
);

test("a lagging follower's pre-vote does not make another follower campaign while the leader is alive", () => {
  expect(campaignsForSpare("none")).toBe(false);
});

import { describe, expect, test } from "vitest";
import type { AppendEntriesRange } from "../../../../shared/raft/types.ts";
import { ack, append, requestVote, self } from "../support/messages.ts";
import type { SoloOptions } from "../support/solo.ts";
import { leader, Solo, sent } from "../support/solo.ts";

/** When a cluster quiesces, and what wakes it. The scripts `quiesce-*` show how the nodes do it together. */

const quiesceAfterMs = 1000;

/** Returns a leader with up-to-date followers whose next heartbeat is the first that may ask them to quiesce. */
function idleLeader(options: SoloOptions = {}): Solo {
  const node = leader({ ...options, settings: { quiesceAfterMs, ...options.settings } });
  beat(node, quiesceAfterMs - 100);
  return node;
}

/** Runs heartbeats for `ms`. The followers `ids` acknowledge each heartbeat. */
function beat(node: Solo, ms: number, ids: readonly string[] = ["A", "B"]): void {
  const end = node.now + ms;
  while (node.work.deadline <= end) {
    const work = node.timeout();
    for (const { to, round } of appends(work)) {
      if (ids.includes(to)) node.receive(ack(to, node.view.term, node.view.lastIndex, { round }));
    }
  }
}

const appends = ({ send }: Solo["work"]): AppendEntriesRange[] =>
  send.filter((message) => message.type === "AppendEntries");
const asks = (work: Solo["work"]) => appends(work).filter(({ quiesce }) => quiesce === true);

/** Makes the followers `ids` accept the leader's request to quiesce. */
function agree(node: Solo, asked: Solo["work"], ...ids: readonly string[]): void {
  for (const { to, round } of asks(asked)) {
    if (ids.includes(to)) node.receive(ack(to, node.view.term, node.view.lastIndex, { round, quiet: true }));
  }
}

describe("a leader asks to quiesce", () => {
  test("a leader asks its followers to quiesce with the first heartbeat after `quiesceAfterMs` of idleness", () => {
    const node = idleLeader();
    const work = node.timeout();
    expect(asks(work).map(({ to }) => to)).toEqual(["A", "B"]);
    expect(node.view.quiet).toBe(false);
    agree(node, work, "A");
    expect(node.view.quiet).toBe(false);
    agree(node, work, "B");
    expect(node.view.quiet).toBe(true);
    expect(node.work).toMatchObject({ send: [], deadline: Number.POSITIVE_INFINITY });
  });

  test("a leader never quiesces unless `quiesceAfterMs` is set", () => {
    const node = leader();
    beat(node, 3_600_000);
    expect(node.view.quiet).toBe(false);
    expect(asks(node.timeout())).toEqual([]);
  });

  test.each<[string, (node: Solo) => void]>([
    ["a command arrives", (node) => void commit(node)],
    ["a read arrives", (node) => void readOnce(node)],
    ["a follower's read arrives", (node) => void readOnce(node, "A")],
  ])("a leader restarts the idle period that precedes quiescence if %s", (_what, disturb) => {
    const node = idleLeader();
    disturb(node);
    const since = node.now;
    while (asks(node.timeout()).length === 0) answerAll(node);
    expect(node.now - since).toBeGreaterThanOrEqual(quiesceAfterMs);
    expect(node.now - since).toBeLessThanOrEqual(quiesceAfterMs + 100);
  });

  test("a leader does not ask to quiesce while a follower lacks entries or has missed the last heartbeat", () => {
    const behind = leader({ settings: { quiesceAfterMs } });
    behind.propose();
    behind.persist();
    behind.receive(ack("A", behind.view.term, behind.view.lastIndex));
    beat(behind, 2 * quiesceAfterMs, ["A"]);
    expect(asks(behind.timeout())).toEqual([]);
    const silent = idleLeader();
    silent.receive(ack("A", silent.view.term, silent.view.lastIndex));
    beat(silent, 500, ["A"]);
    expect(asks(silent.timeout())).toEqual([]);
  });

  test("a leader does not quiesce with uncommitted entries or during a leadership transfer", () => {
    const uncommitted = idleLeader();
    uncommitted.propose();
    beat(uncommitted, 5 * quiesceAfterMs, []);
    expect(uncommitted.view.quiet).toBe(false);
    const handing = idleLeader();
    handing.step({ type: "transfer", to: "A" });
    expect(asks(handing.timeout())).toEqual([]);
  });

  test("a leader repeats a rejected request to quiesce after another idle period", () => {
    const node = idleLeader();
    const [asked] = asks(node.timeout());
    node.receive(ack("A", node.view.term, 2, { round: asked?.round ?? 0 }));
    const first = node.timeout();
    expect(asks(first)).toEqual([]);
    expect(appends(first)).toHaveLength(2);
    const since = node.now;
    answerAll(node);
    while (asks(node.timeout()).length === 0) answerAll(node);
    expect(node.now - since).toBeGreaterThanOrEqual(quiesceAfterMs - 100);
  });

  test("a leader's request to quiesce stays valid for longer than one heartbeat, so that slow responses count", () => {
    const node = idleLeader();
    const first = node.timeout();
    const second = node.timeout();
    expect(asks(second).map(({ to }) => to)).toEqual(["A", "B"]);
    agree(node, first, "A", "B");
    expect(node.view.quiet).toBe(true);
  });

  test("a leader abandons an unconfirmed request to quiesce within an election timeout, and wakes followers that agreed", () => {
    const node = idleLeader();
    const since = node.now;
    agree(node, node.timeout(), "A");
    const onlyB = node.timeout();
    expect(appends(onlyB).map(({ to }) => to)).toEqual(["B"]);
    while (appends(node.timeout()).length < 2) expect(node.view.role).toBe("Leader");
    expect(asks(node.work)).toEqual([]);
    expect(node.now - since).toBeLessThan(500);
    answerAll(node);
    expect(node.view).toMatchObject({ role: "Leader", quiet: false });
  });

  test("a leader ignores a follower's late acknowledgement of an earlier request to quiesce", () => {
    const node = idleLeader();
    const earlier = node.timeout();
    agree(node, earlier, "A");
    node.propose();
    node.persist();
    for (const id of ["A", "B"]) node.receive(ack(id, node.view.term, node.view.lastIndex));
    while (asks(node.timeout()).length === 0) answerAll(node);
    const asked = node.work;
    agree(node, asked, "A");
    agree(node, earlier, "B");
    expect(node.view.quiet).toBe(false);
    agree(node, asked, "B");
    expect(node.view.quiet).toBe(true);
  });
});

function commit(node: Solo): void {
  node.propose();
  node.persist();
  for (const id of ["A", "B"]) node.receive(ack(id, node.view.term, node.view.lastIndex));
}

function readOnce(node: Solo, from?: string): void {
  const work =
    from === undefined
      ? node.step({ type: "read", readId: 9 })
      : node.receive({ type: "ReadIndex", from, to: self, term: node.view.term, readId: 9 });
  for (const { to, round } of appends(work)) {
    node.receive(ack(to, node.view.term, node.view.lastIndex, { round }));
  }
}

function answerAll(node: Solo): void {
  for (const { to, round } of appends(node.work)) {
    node.receive(ack(to, node.view.term, node.view.lastIndex, { round }));
  }
}

describe("a follower quiesces", () => {
  const follower = (log: readonly number[] = [1, 1]): Solo => {
    const node = new Solo({ log, settings: { electionTimeoutMaxMs: 500 } });
    node.receive(append("A", 2, [log.length, log.at(-1) ?? 0], [], { leaderCommit: log.length }));
    node.persist();
    return node;
  };
  const request = (index: number, term: number) =>
    append("A", 2, [index, term], [], { leaderCommit: index, quiesce: true });

  test("a follower quiesces on request if its whole log is committed and durable", () => {
    const node = follower();
    const work = node.receive(request(2, 1));
    expect(sent(work, "AppendEntriesResponse")).toMatchObject([
      { success: true, matchIndex: 2, quiet: true },
    ]);
    expect(work.deadline).toBe(Number.POSITIVE_INFINITY);
    expect(node.view).toMatchObject({ quiet: true, leader: "A", role: "Follower" });
    expect(work.trace).toMatchObject([{ type: "quiet", term: 2, leader: "A" }]);
  });

  test.each<[string, (node: Solo) => void, Parameters<typeof request>]>([
    ["its log is longer than the leader's", (node) => follow(node, 3), [2, 1]],
    ["its log is shorter than the leader's", () => undefined, [3, 2]],
    ["another node leads a later term", (node) => laterLeader(node), [2, 1]],
    ["its disk has stalled", (node) => void node.step({ type: "storage-stalled" }), [2, 1]],
  ])("a follower does not quiesce when %s", (_what, prepare, at) => {
    const node = follower();
    prepare(node);
    const work = node.receive(request(...at));
    expect(node.view.quiet).toBe(false);
    expect(work.deadline).toBeLessThan(Number.POSITIVE_INFINITY);
    expect(sent(work, "AppendEntriesResponse")[0]?.quiet).toBeUndefined();
  });

  test("a follower does not quiesce before its entries and its term are durable", () => {
    const entries = follower();
    entries.receive(
      append("A", 2, [2, 1], [{ index: 3, term: 2, kind: "command", size: 1 }], { leaderCommit: 2 }),
    );
    entries.receive(request(3, 2));
    expect(entries.view.quiet).toBe(false);
    const term = new Solo({ log: [1, 1] });
    term.receive(request(2, 1));
    expect(term.view.quiet).toBe(false);
  });

  function laterLeader(node: Solo): void {
    node.receive(append("B", 3, [2, 1], [], { leaderCommit: 2 }));
    node.persist();
  }

  function follow(node: Solo, index: number): void {
    node.receive(append("A", 2, [index - 1, 1], [{ index, term: 2, kind: "command", size: 1 }]));
    node.persist();
  }

  test("a follower that wakes from quiescence grants a pre-vote only after its leader has failed to respond", () => {
    const node = follower();
    node.receive(request(2, 1));
    node.sleep(10_000);
    // The first pre-vote request wakes the follower, which rejects it and checks whether its leader is alive.
    const first = node.receive(requestVote("B", 3, [2, 1], { preVote: true }));
    expect(sent(first, "RequestVoteResponse")).toMatchObject([{ voteGranted: false }]);
    expect(sent(first, "ReadIndex", "A")).toHaveLength(1);
    node.sleep(250);
    const second = node.receive(requestVote("B", 3, [2, 1], { preVote: true }));
    expect(sent(second, "RequestVoteResponse")).toMatchObject([{ voteGranted: true }]);
  });

  test("a quiesced follower grants a pre-vote at once if its own leader requests it", () => {
    const node = follower();
    node.receive(request(2, 1));
    const work = node.receive(requestVote("A", 3, [2, 1], { preVote: true }));
    expect(sent(work, "RequestVoteResponse")).toMatchObject([{ voteGranted: true }]);
    expect(sent(work, "ReadIndex")).toEqual([]);
  });
});

describe("a quiesced leader", () => {
  function quiescedLeader(): Solo {
    const node = idleLeader();
    agree(node, node.timeout(), "A", "B");
    node.sleep(60_000);
    return node;
  }

  test("a quiesced leader confirms its leadership before it serves a read", () => {
    const node = quiescedLeader();
    const work = node.step({ type: "read", readId: 5 });
    expect(work.reads).toEqual([]);
    expect(appends(work).map(({ to }) => to)).toEqual(["A", "B"]);
    const [asked] = appends(work);
    const answered = node.receive(
      ack("A", node.view.term, node.view.lastIndex, { round: asked?.round ?? 0 }),
    );
    expect(answered.reads).toMatchObject([{ readId: 5 }]);
  });

  test("a woken leader steps down if no follower responds within an election timeout", () => {
    const node = quiescedLeader();
    node.step({ type: "wake" });
    const since = node.now;
    while (node.view.role === "Leader") node.timeout();
    expect(node.now - since).toBe(500);
  });

  test("a duplicate acknowledgement does not wake a quiesced leader", () => {
    const node = quiescedLeader();
    node.receive(ack("A", node.view.term, node.view.lastIndex, { round: 3 }));
    expect(node.view.quiet).toBe(true);
  });

  test("a quiesced leader wakes if a follower rejects entries that it had acknowledged", () => {
    const node = quiescedLeader();
    const refusal = ack("A", node.view.term, 0, { success: false, prevLogIndex: 2 });
    expect(node.receive(refusal).deadline).toBeLessThan(Number.POSITIVE_INFINITY);
  });

  test("a quiesced leader rejects a pre-vote, and sends heartbeats", () => {
    const node = quiescedLeader();
    const work = node.receive(requestVote("A", node.view.term + 1, [2, 1], { preVote: true }));
    expect(sent(work, "RequestVoteResponse")).toMatchObject([{ voteGranted: false }]);
    expect(appends(work)).toHaveLength(2);
  });
});

test("a node that restarts quiesced sets no timer, and campaigns as soon as it is woken", () => {
  const node = new Solo({ log: [1, 1], commit: 2, quiet: true });
  expect(node.work.deadline).toBe(Number.POSITIVE_INFINITY);
  const work = node.step({ type: "wake" });
  expect(work.deadline).toBeLessThanOrEqual(20);
  expect(sent(node.timeout(), "RequestVote")).toMatchObject([{ preVote: true }, { preVote: true }]);
});

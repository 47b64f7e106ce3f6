import { describe, expect, test } from "vitest";
import { ack, reject } from "../support/messages.ts";
import { leader, sent, spans } from "../support/solo.ts";

/** Flow control: what a leader has in flight, and which proposals it accepts. */

const appends = (work: Parameters<typeof sent>[0], to = "A") => spans(sent(work, "AppendEntries", to));

describe("the in-flight window", () => {
  test("the in-flight window closes at its message limit, and reopens with acknowledgements", () => {
    const node = leader({ settings: { maxInflightMessages: 2 } });
    expect(appends(node.propose())).toEqual(["2: 3..3"]);
    expect(appends(node.propose())).toEqual(["3: 4..4"]);
    expect(appends(node.propose())).toEqual([]);
    expect(appends(node.propose())).toEqual([]);
    // The two delayed entries are sent in one message.
    expect(appends(node.receive(ack("A", 2, 3)))).toEqual(["4: 5..6"]);
    expect(appends(node.receive(ack("A", 2, 3)))).toEqual([]);
  });

  test("the in-flight window closes at its byte limit", () => {
    const node = leader({
      settings: { maxMessageEntries: 1, maxInflightMessages: 99, maxInflightBytes: 250 },
    });
    expect(appends(node.propose(5))).toEqual(["2: 3..3", "3: 4..4", "4: 5..5"]);
  });

  test("heartbeats and commit indexes are sent even when the in-flight window is full", () => {
    const node = leader({ settings: { maxInflightMessages: 1 } });
    node.propose();
    node.propose();
    expect(appends(node.timeout())).toEqual(["2"]);
    node.persist();
    node.receive(ack("B", 2, 4));
    expect(sent(node.timeout(), "AppendEntries", "A")).toMatchObject([{ prevLogIndex: 2, leaderCommit: 2 }]);
  });

  test.for([
    [1, ["2: 3..3"]],
    [100_000, ["2: 3..3", "2"]],
  ] as const)("an entry of %i bytes stands in for a heartbeat only if it is small", ([size, messages]) => {
    const node = leader();
    node.now += node.core.settings.heartbeatMs;
    expect(appends(node.step({ type: "deadline" }, { type: "propose", proposals: [{ size }] }))).toEqual(
      messages,
    );
  });

  test("only one message is in flight while the leader probes for the matching index", () => {
    const node = leader({ commit: 1, settings: { maxMessageEntries: 1 } }, false);
    expect(appends(node.propose(3))).toEqual([]);
    expect(appends(node.receive(reject("A", 2, 1, [0, 0])))).toEqual(["0: 1..1"]);
    expect(appends(node.receive(ack("A", 2, 1)))).toEqual(["1: 2..2", "2: 3..3", "3: 4..4", "4: 5..5"]);
  });
});

describe("a message", () => {
  test("an AppendEntries holds at most `maxMessageEntries` entries", () => {
    const node = leader({ settings: { maxMessageEntries: 2 } });
    expect(appends(node.propose(5))).toEqual(["2: 3..4", "4: 5..6", "6: 7..7"]);
  });

  test("an AppendEntries exceeds `maxMessageBytes` only if it holds a single entry", () => {
    // Each entry counts as 100 bytes: 36 bytes of data and a 64-byte header.
    for (const [maxMessageBytes, spans] of [
      [1, ["2: 3..3", "3: 4..4", "4: 5..5"]],
      [199, ["2: 3..3", "3: 4..4", "4: 5..5"]],
      [200, ["2: 3..4", "4: 5..5"]],
      [300, ["2: 3..5"]],
    ] as const) {
      expect(appends(leader({ settings: { maxMessageBytes } }).propose(3))).toEqual(spans);
    }
  });

  test("an AppendEntries whose entry sizes are unknown may be shortened by the sender", () => {
    const node = leader({ log: [1, 1, 1, 1], term: 1, commit: 1 }, false);
    node.propose();
    const [message] = sent(node.receive(reject("A", 2, 4, [1, 1])), "AppendEntries", "A");
    expect(message).toMatchObject({
      prevLogIndex: 1,
      range: { first: 2, last: 4 },
      upTo: true,
      leaderCommit: 1,
    });
    // No further message is sent until the acknowledgement shows how many entries arrived.
    expect(appends(node.propose())).toEqual([]);
    expect(appends(node.receive(ack("A", 2, 3)))).toEqual(["3: 4..4"]);
    expect(appends(node.receive(ack("A", 2, 4)))).toEqual(["4: 5..7"]);
  });

  test("an AppendEntries that starts at index 1 carries `leaderCommit` 1, even if the sender may shorten the message", () => {
    const node = leader({ log: [1, 1, 1, 1], term: 1, commit: 1 }, false);
    const [message] = sent(node.receive(reject("A", 2, 4, [0, 0])), "AppendEntries", "A");
    expect(message).toMatchObject({ prevLogIndex: 0, upTo: true, leaderCommit: 1 });
  });
});

describe("lost entries", () => {
  test("lost entries are resent when the follower rejects a later message", () => {
    const node = leader();
    node.propose();
    node.propose();
    expect(appends(node.receive(reject("A", 2, 3, [2, 2])))).toEqual(["2: 3..4"]);
  });

  test("entries are resent once after a failed RPC, and then only after the follower responds", () => {
    const node = leader();
    node.propose();
    expect(appends(node.step({ type: "unreachable", peer: "A" }))).toEqual(["2: 3..3"]);
    expect(appends(node.step({ type: "unreachable", peer: "A" }))).toEqual([]);
    expect(appends(node.receive(ack("A", 2, 2)))).toEqual(["2: 3..3"]);
  });

  test("entries are resent after two election timeouts without progress", () => {
    const node = leader();
    node.propose();
    const since = node.now;
    const again = () => appends(node.work).some((span) => span.includes(":"));
    for (let i = 0; i < 30 && (i === 0 || !again()); i++) {
      node.timeout();
      if (!again()) node.receive(ack("A", 2, 2), ack("B", 2, 2));
    }
    expect(node.now - since).toBeGreaterThanOrEqual(1000);
    expect(node.now - since).toBeLessThanOrEqual(1100);
  });

  test("entries are not resent while a slow follower keeps acknowledging", () => {
    const node = leader({ settings: { maxInflightMessages: 99 } });
    for (let i = 0; i < 40; i++) node.propose();
    for (let i = 0; i < 30; i++) {
      node.timeout();
      expect(appends(node.work)).toHaveLength(1);
      node.receive(ack("A", 2, 3 + i), ack("B", 2, 42));
    }
    expect(node.view.peers[0]?.state).toBe("replicate");
  });
});

describe("proposals", () => {
  const settings = { maxUncommittedBytes: 1000, maxInflightMessages: 9999 };
  const overloaded = { accepted: false, reason: "overloaded" };

  test("proposals are rejected while the uncommitted bytes exceed the limit, and accepted again afterwards", () => {
    const node = leader({ settings });
    node.propose(10);
    node.propose();
    node.propose();
    expect(node.result).toEqual(overloaded);
    node.persist();
    node.receive(ack("A", 2, 13));
    node.propose();
    expect(node.result.accepted).toBe(true);
  });

  test("committing entries of an earlier term does not reduce the count of uncommitted bytes", () => {
    const node = leader({ log: Array.from({ length: 40 }, () => 1), term: 1, commit: 1, settings }, false);
    node.propose(11);
    node.receive(ack("A", 2, 41));
    expect(node.view.commitIndex).toBe(41);
    node.propose();
    expect(node.result).toEqual(overloaded);
  });

  test("uncommitted bytes stay bounded even with so many small proposals that their sizes are not tracked", () => {
    const node = leader({ settings: { ...settings, maxUncommittedBytes: 2_000_000 } });
    const fill = () => {
      let taken = 0;
      do {
        node.propose(1000);
        taken += node.result.accepted ? 1000 : 0;
      } while (node.result.accepted);
      return taken;
    };
    expect(fill()).toBe(21_000);
    node.persist();
    node.receive(ack("A", 2, 10));
    expect(fill()).toBe(0);
    node.receive(ack("A", 2, node.view.lastIndex));
    expect(fill()).toBe(21_000);
  });

  test("proposals are accepted only once the cluster's first entry is committed", () => {
    const node = leader({ log: [1] }, false);
    node.propose();
    expect(node.result).toEqual({ accepted: false, reason: "founding" });
    node.receive(ack("A", 2, 2));
    node.propose();
    expect(node.result).toMatchObject({ accepted: true, first: 3 });
  });

  test("a node that is not the leader rejects proposals", () => {
    const node = leader();
    for (let i = 0; i < 10 && node.view.role === "Leader"; i++) node.timeout();
    node.propose();
    expect(node.result).toEqual({ accepted: false, reason: "not-leader" });
  });
});

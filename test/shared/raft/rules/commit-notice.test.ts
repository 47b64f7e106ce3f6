import { describe, expect, test } from "vitest";
import { ack } from "../support/messages.ts";
import type { Solo } from "../support/solo.ts";
import { leader, sent, spans } from "../support/solo.ts";

/** Tests how followers learn the commit index (paper 5.3), when the leader may delay it to send it with the next entries. */

const noticeMs = 2;
const delayingLeader = () => leader({ settings: { commitNoticeMs: noticeMs } });

/** Proposes one entry and commits it with A's acknowledgement. Returns the leader's resulting output. */
function commitOne(node: Solo): ReturnType<Solo["step"]> {
  node.propose();
  node.persist();
  return node.receive(ack("A", node.view.term, node.view.lastIndex));
}

const appends = (work: ReturnType<Solo["step"]>, to: string) => sent(work, "AppendEntries", to);

test("with `commitNoticeMs` 0, the leader sends a new commit index to its followers at once", () => {
  const node = leader();
  expect(appends(commitOne(node), "A")).toMatchObject([{ leaderCommit: node.view.lastIndex }]);
});

describe("with a delay for commit notices", () => {
  test("sending a delayed commit index behind schedule does not emit a `late-wake` event", () => {
    const node = delayingLeader();
    node.timeout();
    commitOne(node);
    // Sleep until the commit notice is overdue by more than a heartbeat interval, while the next heartbeat is overdue by
    // less.
    node.sleep(noticeMs + 101);
    const work = node.step({ type: "deadline" });
    expect(work.trace.filter(({ type }) => type === "late-wake")).toEqual([]);
    expect(appends(work, "A")).toHaveLength(1);
  });

  test("a delayed commit index is sent with the next entries", () => {
    const node = delayingLeader();
    node.timeout();
    expect(commitOne(node).send).toEqual([]);
    const committed = node.view.commitIndex;
    node.sleep(noticeMs / 2);
    const work = node.propose();
    expect(appends(work, "A")).toMatchObject([{ leaderCommit: committed, range: { first: committed + 1 } }]);
  });

  test("if no new entries follow, the leader sends the new commit index once, after `commitNoticeMs`", () => {
    const node = delayingLeader();
    node.timeout();
    const at = node.now;
    commitOne(node);
    const work = node.timeout();
    expect(node.now - at).toBe(noticeMs);
    expect(appends(work, "A")).toMatchObject([{ leaderCommit: node.view.commitIndex }]);
    expect(spans(appends(work, "A"))).toEqual([String(node.view.lastIndex)]);
    node.sleep(noticeMs);
    expect(node.step({ type: "deadline" }).send).toEqual([]);
  });

  test("a follower that acknowledges an entry after its commit also gets the commit index within `commitNoticeMs`", () => {
    const node = delayingLeader();
    node.timeout();
    commitOne(node);
    const at = node.now;
    node.sleep(noticeMs / 2);
    node.receive(ack("B", node.view.term, node.view.lastIndex));
    const work = node.timeout();
    expect(node.now - at).toBe(noticeMs);
    expect(appends(work, "A")).toHaveLength(1);
    expect(appends(work, "B")).toHaveLength(1);
  });

  test("a heartbeat carries the delayed commit index, and no separate notice follows", () => {
    const node = leader({ settings: { commitNoticeMs: 1000 } });
    node.timeout();
    commitOne(node);
    const work = node.timeout();
    expect(appends(work, "A")).toMatchObject([{ leaderCommit: node.view.commitIndex }]);
    const next = node.timeout();
    expect(appends(next, "A")).toMatchObject([{ round: (appends(work, "A")[0]?.round ?? 0) + 1 }]);
  });

  test("the leader sends a new commit index at once only to the follower whose client waits for the entry", () => {
    const node = delayingLeader();
    node.timeout();
    node.step({ type: "propose", proposals: [{ size: 1 }], awaitedBy: "A" });
    node.persist();
    const work = node.receive(
      ack("A", node.view.term, node.view.lastIndex),
      ack("B", node.view.term, node.view.lastIndex),
    );
    expect(appends(work, "A")).toMatchObject([{ leaderCommit: node.view.lastIndex }]);
    expect(appends(work, "B")).toEqual([]);
    expect(commitOne(node).send).toEqual([]);
  });

  test("a follower with a pending read gets the commit index without delay", () => {
    const node = delayingLeader();
    node.timeout();
    // Commit the entry through B, so that A has not acknowledged it yet when A sends its ReadIndex.
    node.propose();
    node.persist();
    node.receive(ack("B", node.view.term, node.view.lastIndex));
    const { term, commitIndex } = node.view;
    node.receive({ type: "ReadIndex", from: "A", to: "N", term, readId: 5 });
    expect(appends(node.receive(ack("A", term, commitIndex)), "A")).toMatchObject([
      { leaderCommit: commitIndex },
    ]);
  });
});

import { expect, test } from "vitest";
import { HISTORY_MS, RoleHistory } from "../../page/live/role-history.ts";
import type { ObserveReply } from "../../shared/http/observe/observe-reply.ts";

const T = 1_700_000_000_000;

/** Feeds a history with reports. All times are relative to `T`, by the browser's clock. */
function watch() {
  const history = new RoleHistory();
  const last = new Map<string, ObserveReply>();
  function poll(node: string, at: number, state: string, term: number, more: Record<string, unknown> = {}) {
    const {
      events = [],
      run = "1",
      aheadMs = 0,
      quiet = false,
      isCutOff = false,
    } = more as Record<string, never>;
    const dated = (events as [string, number][]).map(([type, ms]) => ({
      type,
      term,
      isCutOff,
      time: T + ms + aheadMs,
    }));
    const observed = { run, time: T + at + aheadMs, events: dated, isCutOff };
    const report = { node, state, term, raft: { quiet }, observed } as unknown as ObserveReply;
    history.takeReport(last.get(node) ?? null, report, T + at);
    last.set(node, report);
  }
  return {
    poll,
    silence: (node: string, at: number) => history.takeSilence(node, T + at),
    roles: (node: string, at: number) =>
      history.phasesOf(node, T + at).map(({ role, from, to }) => `${role} ${from - T}-${to - T}`),
    gaps: (at: number) =>
      history
        .leadership(["A", "B"], T + at)
        .flatMap(({ isLed, from, to }) => (isLed ? [] : `${from - T}-${to - T}`)),
  };
}

test.for([0, 3_600_000])(
  "an election between two polls is shown, with a clock that is %i ms ahead",
  (aheadMs) => {
    const { poll, silence, roles, gaps } = watch();
    poll("A", 0, "Leader", 1);
    poll("B", 0, "Follower", 1, { aheadMs });
    poll("A", 200, "Leader", 1);
    silence("A", 400);
    poll("B", 400, "Leader", 2, {
      aheadMs,
      events: [
        ["candidate", 300],
        ["leader", 310],
      ],
    });
    expect(roles("A", 500)).toEqual(["Leader 0-200", "Down 200-500"]);
    expect(roles("B", 500)).toEqual(["Follower 0-300", "Candidate 300-310", "Leader 310-500"]);
    expect(gaps(500)).toEqual(["200-310"]);
  },
);

test("a leader that is cut off does not count as one", () => {
  const { poll, gaps } = watch();
  poll("A", 0, "Leader", 1);
  poll("B", 0, "Follower", 1);
  poll("A", 200, "Leader", 1, { isCutOff: true, events: [["links", 100]] });
  expect(gaps(300)).toEqual(["100-300"]);
});

test("what a hidden page has missed stays blank, unless the node's events tell it", () => {
  const { poll, silence, roles, gaps } = watch();
  poll("A", 0, "Leader", 1);
  poll("B", 0, "Follower", 1);
  poll("A", 200, "Leader", 1);
  silence("A", 30_000);
  poll("B", 30_000, "Leader", 2, { events: [["leader", 20_000]] });
  expect(roles("A", 30_100)).toEqual(["Leader 0-200", "Down 30000-30100"]);
  expect(roles("B", 30_100)).toEqual(["Follower 0-20000", "Leader 20000-30100"]);
  expect(gaps(30_100)).toEqual([]);
});

test("a restart between two polls is shown, but the eviction of a quiesced node is not", () => {
  const { poll, roles } = watch();
  for (const [node, quiet] of [
    ["A", false],
    ["B", true],
  ] as const) {
    poll(node, 0, "Follower", 1, { quiet });
    poll(node, 200, "Follower", 1, { quiet });
    poll(node, 400, "Follower", 1, { quiet, run: "2" });
  }
  expect([roles("A", 500), roles("B", 500)]).toEqual([
    ["Follower 0-200", "Down 200-400", "Follower 400-500"],
    ["Follower 0-500"],
  ]);
});

test("only the last minute is shown", () => {
  const { poll, roles } = watch();
  for (let at = 0; at <= 2 * HISTORY_MS; at += 1000) poll("A", at, at < 10_000 ? "Follower" : "Leader", 1);
  expect(roles("A", 2 * HISTORY_MS)).toEqual([`Leader ${HISTORY_MS}-${2 * HISTORY_MS}`]);
});

import { expect, test } from "vitest";
import { HISTORY_MS, SeenHistory } from "../../page/live/seen-history.ts";
import type { ObserveReply } from "../../shared/http/observe/observe-reply.ts";

const T = 1_700_000_000_000;

interface Extras {
  readonly events?: readonly (readonly [type: string, at: number])[];
  readonly run?: string;
  /** How far the node's clock is ahead of the browser's. */
  readonly aheadMs?: number;
  /** How long the response travels. */
  readonly slowMs?: number;
  readonly quiet?: boolean;
  readonly isCutOff?: boolean;
}

/** Feeds a history with polls. All times are relative to `T`, by the browser's clock. */
function watch() {
  const history = new SeenHistory();
  return {
    history,
    poll(node: string, at: number, state: string, term: number, extras: Extras = {}) {
      const { events = [], run = "1", aheadMs = 0, slowMs = 0, quiet = false, isCutOff = false } = extras;
      const dated = events.map(([type, ms], index) => ({
        type,
        term,
        isCutOff,
        time: T + ms + aheadMs,
        number: index + 1,
      }));
      const observed = { run, time: T + at + aheadMs, events: dated, isCutOff };
      const report = { node, state, term, raft: { quiet }, observed } as unknown as ObserveReply;
      history.takePoll(node, T + at);
      return history.takeReport(report, T + at, T + at + slowMs);
    },
    silence(node: string, at: number, timeoutMs = 0) {
      history.takePoll(node, T + at);
      return history.takeSilence(node, T + at + timeoutMs);
    },
    /** Omits the time before the page was opened. */
    roles: (node: string, at: number) =>
      history
        .phasesOf(node, T + at)
        .flatMap(({ role, from, to }) => (from < T ? [] : `${role ?? "Unseen"} ${from - T}-${to - T}`)),
    gaps: (at: number, ids = "AB") =>
      history
        .leadership([...ids], T + at)
        .flatMap(({ isLed, from, to }) => (isLed === false ? `${from - T}-${to - T}` : [])),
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

test("the time between two distant polls is not seen, and dates nothing", () => {
  const { poll, silence, roles, gaps } = watch();
  poll("A", 0, "Leader", 1);
  poll("B", 0, "Follower", 1);
  poll("B", 200, "Follower", 1);
  expect(poll("A", 200, "Leader", 1).isWatched).toBe(true);
  expect(silence("A", 30_000)).toMatchObject({ isWatched: false, last: { role: "Leader" } });
  expect(poll("B", 30_000, "Leader", 2, { events: [["leader", 20_000]] }).isWatched).toBe(false);
  expect(roles("A", 30_100)).toEqual(["Leader 0-200", "Unseen 200-30000", "Down 30000-30100"]);
  expect(roles("B", 30_100)).toEqual(["Follower 0-200", "Unseen 200-30000", "Leader 30000-30100"]);
  expect(gaps(30_100)).toEqual([]);
});

test("a node stays down while its polls time out, however long each takes", () => {
  const { poll, silence, roles } = watch();
  poll("A", 0, "Follower", 1);
  for (let at = 200; at < 30_000; at += 6200) silence("A", at, 6000);
  expect(roles("A", 35_000).at(-1)).toBe("Down 0-35000");
});

test.for([0, -3_600_000])(
  "a slow response is not taken for skew, with clocks that are %i ms ahead",
  (aheadMs) => {
    const { poll } = watch();
    poll("A", 0, "Leader", 1, { aheadMs });
    expect(poll("B", 0, "Follower", 1, { aheadMs, slowMs: 1200 }).time).toBe(T);
  },
);

test("a poll asks only for new events, and for all events of a new run", () => {
  const { history, poll } = watch();
  poll("A", 0, "Leader", 1, {
    events: [
      ["candidate", 0],
      ["leader", 0],
    ],
  });
  poll("A", 200, "Leader", 1);
  expect(history.takePoll("A", T + 400)).toBe("run=1&after=2");
  poll("A", 400, "Follower", 1, { run: "2" });
  expect(history.takePoll("A", T + 600)).toBe("run=2&after=0");
});

test("a join or a removal does not change the earlier periods without a leader", () => {
  const { poll, gaps } = watch();
  poll("A", 0, "Follower", 1);
  poll("B", 0, "Follower", 1);
  poll("A", 200, "Leader", 2);
  poll("C", 400, "Follower", 2);
  poll("A", 600, "Leader", 2);
  poll("B", 600, "Leader", 3);
  expect([gaps(700, "ABC"), gaps(700, "BC")]).toEqual([["0-200"], ["0-200"]]);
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

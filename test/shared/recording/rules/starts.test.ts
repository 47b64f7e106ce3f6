import { describe, expect, test } from "vitest";
import type { RecordedState } from "../../../../shared/recording/records.ts";
import type { Tape } from "../support.ts";
import {
  brokenRules,
  cluster,
  entries,
  healthy,
  healthyState,
  hears,
  progress,
  verdictOf,
  wins,
} from "../support.ts";

/** Tests which state a node may lose across a restart or a gap in its recording. */

describe("an inconsistent recording", () => {
  test.each<[string, (c: Tape) => void]>([
    ["records an event after it stopped", (c) => c.add({ event: "stopped" }, { event: "stalled" })],
    [
      "has a different state after a file rotation",
      (c) => c.open("rotated", { ...healthyState("C"), commit: 9, applied: 9 }),
    ],
    [
      "has a different restart counter after a file rotation",
      (c) => c.open("rotated", healthyState("C"), { boot: 2 }),
    ],
    ["leads a term that it is not in", (c) => c.add(...wins("C", 2), { ...wins("C", 3).at(-1)! })],
    ["appends entries after a gap in its log", (c) => c.add(entries(12, 13, 1))],
    [
      "records a term that starts beyond its last entry",
      (c) =>
        c.add(
          progress({
            first: 11,
            last: 11,
            runs: [
              [11, 1],
              [12, 2],
            ],
          }),
        ),
    ],
    [
      "appends entries of an earlier term",
      (c) => c.add(...hears("A", 3), entries(11, 11, 3), entries(12, 12, 2)),
    ],
    ["appends entries of a future term", (c) => c.add(entries(11, 11, 2))],
    ["removes entries that are not there", (c) => c.add({ event: "truncated", from: 11, last: 12 })],
    [
      "truncates a range that stops short of its last entry",
      (c) => c.add({ event: "truncated", from: 9, last: 9 }),
    ],
  ])("`verify` rejects the recording of a node that %s", async (_what, write) => {
    const [a, b, c] = healthy();
    write(c);
    expect(brokenRules(await verdictOf(a, b, c))).toContain("recording-is-consistent");
  });

  test("`verify` rejects a node that persists an earlier term, or a term that it has not reached", async () => {
    for (const term of [1, 4]) {
      const [a, b, c] = healthy();
      c.add(...hears("A", 3), { event: "hard-state", term, vote: null });
      expect(brokenRules(await verdictOf(a, b, c))).toContain("monotonic-term");
    }
  });

  test("`verify` rejects a commit index that decreases across dropped records if the node did not restart", async () => {
    const [a, b, c] = healthy();
    c.open("resumed", { ...healthyState("C"), commit: 5, applied: 5 }, { boot: 1, dropped: 1 });
    expect(brokenRules(await verdictOf(a, b, c))).toEqual(["monotonic-commit"]);
  });
});

describe("a restart", () => {
  const shorter = (node: string, last: number): RecordedState => ({
    ...healthyState(node),
    leads: false,
    last,
    hash: null,
    durable: last,
    commit: last,
    applied: last,
  });

  test("`verify` accepts a restart with the whole log but lower commit and applied indexes", async () => {
    const [a, b, c] = healthy();
    c.open("started", { ...shorter("C", 10), commit: 3, applied: 3 }, { boot: 2 });
    expect((await verdictOf(a, b, c)).findings).toEqual([]);
  });

  test("`verify` rejects a restart that loses durable entries", async () => {
    const [a, b, c] = healthy();
    c.add(progress({ ...entries(11, 15, 1), durable: 15 }));
    c.open("started", shorter("C", 12), { boot: 2 });
    const verdict = await verdictOf(a, b, c);
    expect(brokenRules(verdict)).toEqual(["durable-survives-restart"]);
    expect(verdict.findings[0]).toMatchObject({
      message: "C came back without entry 13 of term 1, which was durable",
      records: [{ line: 10 }, { path: "C-storeC-000002.ndjson", line: 1 }],
    });
  });

  test("`verify` accepts a restart that loses entries that were not durable", async () => {
    const [a, b, c] = healthy();
    c.add(entries(11, 15, 1));
    c.open("started", shorter("C", 12), { boot: 2 });
    expect((await verdictOf(a, b, c)).accepted).toBe(true);
  });

  test("`verify` rejects restarts in which a majority loses a committed entry", async () => {
    const [a, b, c] = healthy();
    for (const tape of [a, b]) {
      tape.add(progress({ ...entries(11, 15, 1), durable: 15 }), progress({ commit: 15 }));
      tape.open("started", shorter(tape.node, 12), { boot: 2 });
    }
    const verdict = await verdictOf(a, b, c);
    expect(brokenRules(verdict)).toEqual(["committed-never-changes"]);
    expect(verdict.findings[0]?.message).toBe(
      "A came back without entry 13 of term 1, which it had reported as committed",
    );
  });

  test("`verify` rejects a restart that loses an entry that another node recorded as committed", async () => {
    const [a, b, c] = healthy();
    a.add(progress({ ...entries(11, 15, 1), durable: 15 }), progress({ commit: 15 }));
    b.add(progress({ ...entries(11, 15, 1), durable: 15 }));
    b.open("started", shorter("B", 12), { boot: 2 });
    expect(brokenRules(await verdictOf(a, b, c))).toEqual([
      "durable-survives-restart",
      "committed-never-changes",
    ]);
  });

  test("`verify` accepts that a later leader replaced durable entries during a gap in the recording", async () => {
    const [a, b, c] = healthy();
    c.add(progress({ ...entries(11, 15, 1), durable: 15 }));
    const replaced = { ...shorter("C", 12), term: 2, durableTerm: 2, vote: null, applied: 10, commit: 10 };
    c.open(
      "started",
      {
        ...replaced,
        runs: [
          [1, 1],
          [12, 2],
        ],
      },
      { boot: 2 },
    );
    expect((await verdictOf(a, b, c)).findings).toEqual([]);
  });

  test("`verify` accepts entries replaced during a gap in the recording, even if the new term is not yet durable", async () => {
    const [a, b, c] = healthy();
    c.add(progress({ ...entries(11, 15, 1), durable: 15 }));
    const replaced = { ...healthyState("C"), term: 2, last: 12, durable: 11, hash: null };
    c.open(
      "resumed",
      {
        ...replaced,
        runs: [
          [1, 1],
          [12, 2],
        ],
      },
      { boot: 1, dropped: 3 },
    );
    expect((await verdictOf(a, b, c)).findings).toEqual([]);
  });

  test("`verify` still checks log matching for a node that truncated its last recorded configuration entry", async () => {
    const [a, b, c] = healthy();
    const claimed = { ...healthyState("C"), last: 12, durable: 12, configuration: { ...cluster, index: 11 } };
    c.open("started", claimed, { boot: 2 }).add(...hears("B", 2), { event: "truncated", from: 11, last: 12 });
    c.add(entries(11, 11, 2, "000000cc"));
    b.add(...wins("B", 2), entries(11, 11, 2, "000000bb"));
    expect(brokenRules(await verdictOf(a, b, c))).toContain("log-matching");
  });

  test("`verify` rejects a restart in which entries of the current term were replaced", async () => {
    const [a, b, c] = healthy();
    c.add({ event: "term", term: 2 }, { event: "hard-state", term: 2, vote: null });
    c.add(progress({ ...entries(11, 15, 2), durable: 15 }));
    const replaced = { ...shorter("C", 15), term: 2, durableTerm: 2, vote: null, commit: 10, applied: 10 };
    c.open(
      "started",
      {
        ...replaced,
        runs: [
          [1, 1],
          [13, 2],
        ],
      },
      { boot: 2 },
    );
    expect(brokenRules(await verdictOf(a, b, c))).toContain("durable-survives-restart");
  });

  test("acknowledged entries count as durable, also when later records were dropped", async () => {
    const [a, b, c] = healthy();
    c.add(progress({ ...entries(11, 15, 1), durable: 15, acknowledged: 15 }));
    c.open("resumed", { ...shorter("C", 12) }, { boot: 1, dropped: 4 });
    expect(brokenRules(await verdictOf(a, b, c))).toContain("durable-survives-restart");
  });
});

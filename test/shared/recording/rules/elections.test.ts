import { describe, expect, test } from "vitest";
import {
  brokenRules,
  cluster,
  elects,
  healthy,
  healthyState,
  hears,
  Tape,
  verdictOf,
  wins,
} from "../support.ts";

/** Tests the election rules of `verify`. Each rule is violated in otherwise valid recordings. */

describe("elections", () => {
  test("`verify` rejects two leaders in one term, and shows both records", async () => {
    const [a, b, c] = healthy();
    a.add(...wins("A", 2));
    b.add(...wins("B", 2));
    const verdict = await verdictOf(a, b, c);
    expect(verdict.findings[0]).toMatchObject({
      rule: "election-safety",
      message: "A and B were both leader in term 2",
      records: [
        { path: "A-storeA-000001.ndjson", line: 12 },
        { path: "B-storeB-000001.ndjson", line: 13 },
      ],
    });
    expect(verdict.findings[0]?.records.map(({ text }) => JSON.parse(text))).toMatchObject([
      { event: "leader", term: 2 },
      { event: "leader", term: 2 },
    ]);
  });

  test("`verify` rejects two leaders in one term even if their election records were rotated away", async () => {
    const alone = (node: string): Tape =>
      new Tape(node).open("rotated", { ...healthyState(node), leads: true });
    const verdict = await verdictOf(alone("A"), alone("B"));
    expect(verdict.findings).toMatchObject([
      {
        rule: "election-safety",
        message: "A and B were both leader in term 1",
        records: [
          { path: "A-storeA-000001.ndjson", line: 1 },
          { path: "B-storeB-000001.ndjson", line: 1 },
        ],
      },
    ]);
  });

  test("`verify` rejects a second leader in a term even if its election records were dropped", async () => {
    const [a, b, c] = healthy();
    const leads = { ...healthyState("B"), vote: "B", leads: true };
    c.open("resumed", { ...healthyState("C") }, { dropped: 3 });
    expect((await verdictOf(a, b, c)).findings).toEqual([]);
    b.pop().open("resumed", leads, { dropped: 3 });
    expect(brokenRules(await verdictOf(a, b, c))).toContain("election-safety");
  });

  test("a leader whose term spans several files counts as one leader", async () => {
    const [a, b, c] = healthy();
    a.open("rotated", healthyState("A")).open("resumed", healthyState("A"), { dropped: 1 });
    const { findings, clusters } = await verdictOf(a, b, c);
    expect(findings).toEqual([]);
    expect(clusters[0]?.leaders).toEqual([{ term: 1, node: "A" }]);
  });

  test("`verify` rejects a leader that lacks a committed entry, even without a record of its election", async () => {
    const [a, b, c] = healthy();
    const without = {
      ...healthyState("D"),
      term: 2,
      durableTerm: 2,
      vote: "D",
      last: 9,
      durable: 9,
      commit: 9,
      applied: 9,
    };
    const d = new Tape("D").open("rotated", { ...without, leads: true, hash: null });
    expect(brokenRules(await verdictOf(a, b, c, d))).toContain("leader-completeness");
  });

  test("`verify` rejects a term in which one node leads and a follower follows another", async () => {
    const [a, b, c] = healthy();
    a.add(...wins("A", 2));
    c.add(...hears("B", 2));
    expect(brokenRules(await verdictOf(a, b, c))).toContain("election-safety");
  });

  test("`verify` rejects followers of two leaders in one term, even without the leaders' recordings", async () => {
    const [a, b] = healthy();
    a.add(...hears("C", 2));
    b.add(...hears("D", 2));
    expect(brokenRules(await verdictOf(a, b))).toEqual(["election-safety"]);
  });

  test("`verify` rejects a node that becomes leader twice in one term", async () => {
    const [a, b, c] = healthy();
    a.add({ event: "leader", term: 1, clusterId: "cluster", voters: cluster.voters });
    expect(brokenRules(await verdictOf(a, b, c))).toEqual(["election-safety"]);
  });

  test("`verify` rejects two votes by one node in one term", async () => {
    const [a, b, c] = healthy();
    c.add(...elects("A", 2), { event: "vote-granted", term: 2, to: "B", preVote: false });
    const verdict = await verdictOf(a, b, c);
    expect(brokenRules(verdict)).toEqual(["one-vote-per-term", "vote-is-durable"]);
    expect(verdict.findings[0]).toMatchObject({
      message: "C voted for both A and B in term 2",
      records: [{ line: 11 }, { line: 14 }],
    });
  });

  test.each(["B", null])("`verify` rejects a vote that changes to %s within its term", async (vote) => {
    const [a, b, c] = healthy();
    c.add(...elects("A", 2), { event: "hard-state", term: 2, vote });
    const verdict = await verdictOf(a, b, c);
    expect(brokenRules(verdict)).toEqual(["one-vote-per-term"]);
    expect(verdict.findings[0]?.message).toBe(
      `C changed its vote in term 2 from A to ${vote ?? "no candidate"}`,
    );
  });

  test.each(["B", null])("`verify` rejects a vote that has changed to %s after a restart", async (vote) => {
    const [a, b, c] = healthy();
    c.open("started", { ...healthyState("C"), vote }, { boot: 2 });
    expect(brokenRules(await verdictOf(a, b, c))).toContain("one-vote-per-term");
  });

  test("`verify` rejects a second vote from a copy of the same data directory", async () => {
    const [a, b, c] = healthy();
    const copy = new Tape("D", "storeC").open("started").add(...elects("B", 1));
    expect(brokenRules(await verdictOf(a, b, c, copy))).toContain("one-vote-per-term");
  });

  test("`verify` rejects a vote that was sent before it was durable", async () => {
    const [a, b, c] = healthy();
    c.add({ event: "term", term: 2 }, { event: "vote-granted", term: 2, to: "B", preVote: false });
    expect(brokenRules(await verdictOf(a, b, c))).toEqual(["vote-is-durable"]);
  });

  test("a pre-vote does not count as a vote", async () => {
    const [a, b, c] = healthy();
    for (const to of ["A", "B"]) c.add({ event: "vote-granted", term: 2, to, preVote: true });
    expect((await verdictOf(a, b, c)).accepted).toBe(true);
  });

  test("`verify` rejects a leader whose own vote was not durable", async () => {
    const [a, b, c] = healthy();
    a.add(
      { event: "term", term: 2 },
      { event: "leader", term: 2, clusterId: "cluster", voters: cluster.voters },
    );
    expect(brokenRules(await verdictOf(a, b, c))).toContain("vote-is-durable");
  });

  test("`verify` rejects a leader that provably had no majority", async () => {
    const [a, b, c] = healthy();
    a.add(...wins("A", 2));
    for (const tape of [b, c]) tape.add(...hears("A", 2), ...elects("A", 3));
    const verdict = await verdictOf(a, b, c);
    expect(brokenRules(verdict)).toEqual(["elected-by-majority"]);
    expect(verdict.findings[0]?.message).toBe(
      "A became leader in term 2 without votes from B, C (3 voters in total)",
    );
  });

  test("`verify` does not count a vote for a voter slot that no node has claimed yet", async () => {
    const [a, b] = healthy();
    a.add(...wins("A", 2, [["A", "storeA"], ["B", "storeB"], null]));
    b.add(...hears("A", 2), ...elects("A", 3));
    const verdict = await verdictOf(a, b);
    expect(verdict.findings[0]?.message).toContain("without votes from B, an unclaimed voter slot");
  });

  test("`verify` accepts an election whose missing votes could lie in a gap of a recording", async () => {
    const [a, b, c] = healthy();
    a.add(...wins("A", 2));
    b.add(...hears("A", 2), ...elects("A", 3));
    // C restarts in term 3, so its vote in term 2 could be in the gap before the restart.
    c.open("started", { ...healthyState("C"), term: 3, durableTerm: 3, vote: null }, { boot: 2 });
    expect((await verdictOf(a, b, c)).accepted).toBe(true);
    expect((await verdictOf(a, b)).accepted).toBe(true);
  });

  test("`verify` rejects a term that decreases", async () => {
    const [a, b, c] = healthy();
    c.add({ event: "term", term: 3 }, { event: "term", term: 2 });
    expect(brokenRules(await verdictOf(a, b, c))).toEqual(["monotonic-term"]);
  });

  test("`verify` rejects a restart that loses a durable term", async () => {
    const [a, b, c] = healthy();
    c.add(...hears("A", 5));
    c.open("started", { ...healthyState("C"), term: 4, durableTerm: 4, vote: null }, { boot: 2 });
    expect(brokenRules(await verdictOf(a, b, c))).toContain("monotonic-term");
  });

  test("`verify` accepts a restart that loses a term that was not durable", async () => {
    const [a, b, c] = healthy();
    c.add({ event: "term", term: 5 });
    c.open("started", healthyState("C"), { boot: 2 });
    expect((await verdictOf(a, b, c)).accepted).toBe(true);
  });

  test("`verify` rejects a restart that reuses a boot number (restart counter)", async () => {
    const [a, b, c] = healthy();
    c.open("started", healthyState("C"), { boot: 1 });
    expect(brokenRules(await verdictOf(a, b, c))).toEqual(["boot-is-fresh"]);
  });
});

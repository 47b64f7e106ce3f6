import { describe, expect, test } from "vitest";
import {
  brokenRules,
  cluster,
  elects,
  entries,
  healthy,
  healthyState,
  hears,
  progress,
  Tape,
  verdictOf,
  wins,
} from "../support.ts";

/** Tests the log rules of `verify`. Each rule is violated in otherwise valid recordings. */

describe("logs", () => {
  test("`verify` rejects a leader that truncates its own log", async () => {
    const [a, b, c] = healthy();
    a.add(entries(11, 12, 1), { event: "truncated", from: 12, last: 12 });
    expect(brokenRules(await verdictOf(a, b, c))).toEqual(["leader-append-only"]);
  });

  test("`verify` rejects entries with the same index and term but different content", async () => {
    const [a, b, c] = healthy();
    a.add(entries(11, 20, 1, "aaaaaaaa"));
    b.add(entries(11, 20, 1, "bbbbbbbb"));
    const verdict = await verdictOf(a, b, c);
    expect(brokenRules(verdict)).toEqual(["log-matching"]);
    expect(verdict.findings[0]?.records.map(({ path }) => path[0])).toEqual(["A", "B"]);
  });

  test("`verify` detects different content in a block even if the nodes appended it in different batches", async () => {
    const [a, b, c] = healthy();
    a.add(progress({ ...entries(11, 130, 1), blocks: ["00000064", "00000128"] }));
    b.add(progress({ ...entries(11, 64, 1), blocks: ["00000064"] }));
    b.add(progress({ ...entries(65, 128, 1), blocks: ["ffffffff"] }));
    const verdict = await verdictOf(a, b, c);
    expect(brokenRules(verdict)).toEqual(["log-matching"]);
    expect(verdict.findings[0]?.message).toContain("entry 128 of term 1");
  });

  test("`verify` rejects logs in which the same term starts at different indexes", async () => {
    const [a, b, c] = healthy();
    a.add(entries(11, 11, 1), ...wins("A", 2), entries(12, 12, 2));
    b.add(...elects("A", 2), entries(11, 12, 2));
    expect(brokenRules(await verdictOf(a, b, c))).toEqual(["log-matching"]);
  });

  test("`verify` rejects logs in which the same entry follows entries of different terms", async () => {
    const [a, b, c] = healthy();
    a.add(entries(11, 11, 1), ...wins("A", 3), entries(12, 12, 3));
    b.add({ event: "term", term: 2 }, entries(11, 11, 2), ...elects("A", 3), entries(12, 12, 3));
    expect(brokenRules(await verdictOf(a, b, c))).toEqual(["log-matching"]);
  });

  test("`verify` rejects two different entries that are committed at one index", async () => {
    const [a, b, c] = healthy();
    a.add(progress({ ...entries(11, 11, 1), durable: 11, commit: 11 }));
    b.add(...wins("B", 2), progress({ ...entries(11, 11, 2), durable: 11 }), progress({ commit: 11 }));
    const verdict = await verdictOf(a, b, c);
    expect(brokenRules(verdict)).toContain("state-machine-safety");
    expect(verdict.findings[0]?.message).toBe("entry 11 was committed with term 1 on A and with term 2 on B");
  });

  test("`verify` rejects a node that truncates an entry that it knew to be committed", async () => {
    const [a, b, c] = healthy();
    c.add({ event: "truncated", from: 10, last: 10 });
    expect((await verdictOf(a, b, c)).findings[0]).toMatchObject({
      rule: "committed-never-changes",
      message: "C removed entries 10 to 10 after reporting entry 10 as committed",
    });
  });

  test("`verify` rejects a node that truncates a committed entry before it learns of the commit", async () => {
    const [a, b, c] = healthy();
    for (const tape of [a, b]) {
      tape.add(progress({ ...entries(11, 12, 1), durable: 12 }), progress({ commit: 12 }));
    }
    c.add(progress({ ...entries(11, 12, 1), durable: 12 }), { event: "truncated", from: 12, last: 12 });
    const verdict = await verdictOf(a, b, c);
    expect(brokenRules(verdict)).toEqual(["committed-never-changes"]);
    expect(verdict.findings[0]?.message).toBe("C lost entry 12 of term 1, which A reported as committed");
    expect(verdict.findings[0]?.records.map(({ path }) => path[0])).toEqual(["A", "C"]);
  });

  test("`verify` rejects a leader that lacks a committed entry of an earlier term", async () => {
    const [a, b, c] = healthy();
    for (const tape of [a, b]) {
      tape.add(progress({ ...entries(11, 12, 1), durable: 12 }), progress({ commit: 12 }));
    }
    c.add(...wins("C", 2));
    const verdict = await verdictOf(a, b, c);
    expect(brokenRules(verdict)).toEqual(["leader-completeness"]);
    expect(verdict.findings[0]?.message).toContain(
      "C was leader in term 2 without committed entry 12 of term 1",
    );
  });

  test("`verify` accepts a leader that lacks an entry that was committed in a later term", async () => {
    const [a, b, c] = healthy();
    a.add(...hears("C", 2), ...wins("A", 3), progress({ ...entries(11, 11, 3), durable: 11 }));
    b.add(...elects("C", 2), ...elects("A", 3), progress({ ...entries(11, 11, 3), durable: 11 }));
    c.add(...wins("C", 2));
    a.add(progress({ commit: 11 }));
    expect((await verdictOf(a, b, c)).findings).toEqual([]);
  });

  test("`verify` rejects a commit of an entry that was not durable on a majority", async () => {
    const [a, b, c] = healthy();
    a.add(progress({ ...entries(11, 11, 1), durable: 11 }), progress({ commit: 11 }));
    for (const tape of [b, c]) tape.add(...hears("A", 2));
    const verdict = await verdictOf(a, b, c);
    expect(brokenRules(verdict)).toEqual(["committed-on-quorum"]);
    expect(verdict.findings[0]?.message).toBe(
      "A reported entry 11 of term 1 as committed, but it was never durable on B, C",
    );
  });

  test("`verify` checks a commit's quorum against the voters at that index, not against voters added by later entries", async () => {
    const [a, b, c] = healthy();
    const four: typeof cluster = { ...cluster, index: 12, voters: [...cluster.voters, ["D", "storeD"]] };
    a.add(progress({ ...entries(11, 12, 1), configurations: [four], durable: 12, commit: 11 }));
    const d = new Tape("D").open("started", healthyState("D"));
    for (const tape of [c, d]) tape.add(...hears("A", 2));
    const lacking = healthy()[1].add(...hears("A", 2));
    expect(brokenRules(await verdictOf(a, lacking, c, d))).toEqual(["committed-on-quorum"]);
    b.add(progress({ ...entries(11, 11, 1), durable: 11 }));
    expect((await verdictOf(a, b, c, d)).findings).toEqual([]);
  });

  test.each([
    [2, []],
    [4, ["committed-never-changes"]],
  ])(
    "`verify` allows an entry that is committed in term 3 to be truncated only in an earlier term (term %i)",
    async (term, rules) => {
      const [a, b, c] = healthy();
      for (const tape of [a, b, c]) tape.add(progress({ ...entries(11, 11, 1), durable: 11 }));
      c.add(...hears("D", term), { event: "truncated", from: 11, last: 11 });
      a.add(...wins("A", 3));
      b.add(...elects("A", 3));
      for (const tape of [a, b]) tape.add(progress({ ...entries(12, 12, 3), durable: 12, commit: 12 }));
      expect(brokenRules(await verdictOf(a, b, c))).toEqual(rules);
    },
  );

  test("`verify` does not count a removed voter towards the quorum of later entries", async () => {
    const [a, b, c] = healthy();
    const two = { ...cluster, index: 11, voters: cluster.voters.slice(0, 2) };
    for (const tape of [a, b, c])
      tape.add(progress({ ...entries(11, 11, 1), configurations: [two], durable: 11, commit: 11 }));
    for (const tape of [a, c]) tape.add(progress({ ...entries(12, 12, 1), durable: 12, commit: 12 }));
    b.add(...hears("A", 2));
    expect(brokenRules(await verdictOf(a, b, c))).toEqual(["committed-on-quorum"]);
  });

  test("`verify` does not count a voter slot that no node has claimed yet towards a commit's majority", async () => {
    const open = { ...cluster, voters: [...cluster.voters.slice(0, 2), null] };
    const [a, b] = ["A", "B"].map((id) => {
      const tape = new Tape(id)
        .open("started")
        .add(...(id === "A" ? wins("A", 1, open.voters) : elects("A", 1)));
      return tape.add(progress({ first: 1, last: 1, runs: [[1, 1]], configurations: [open], durable: 1 }));
    }) as [Tape, Tape];
    a.add(progress({ ...entries(2, 2, 1), durable: 2 }), progress({ commit: 2 }));
    expect((await verdictOf(a, b)).accepted).toBe(true);
    b.add(...hears("A", 2));
    const verdict = await verdictOf(a, b);
    expect(verdict.findings[0]?.message).toContain("never durable on B, an unclaimed voter slot");
  });

  test("`verify` accepts a commit without a proven majority if the other voters' recordings are missing or end early", async () => {
    const [a, b, c] = healthy();
    a.add(progress({ ...entries(11, 11, 1), durable: 11 }), progress({ commit: 11 }));
    c.add(...hears("A", 2));
    expect((await verdictOf(a, b, c)).accepted).toBe(true);
    b.add({ event: "stopped" });
    expect((await verdictOf(a, b, c)).accepted).toBe(true);
    expect((await verdictOf(a, c)).accepted).toBe(true);
  });

  test("`verify` rejects a leader that commits an earlier term's entry by counting replicas", async () => {
    const [a, b, c] = healthy();
    a.add(progress({ ...entries(11, 11, 1), durable: 11 }), ...wins("A", 2), progress({ commit: 11 }));
    expect(brokenRules(await verdictOf(a, b, c))).toEqual(["own-term-commit"]);
  });

  test.each([
    ["durable", { durable: 11 }],
    ["committed", { commit: 11 }],
  ])("`verify` rejects an entry that is recorded as %s but is not in the log", async (_what, moved) => {
    const [a, b, c] = healthy();
    c.add(progress(moved));
    expect(brokenRules(await verdictOf(a, b, c))).toEqual(["within-the-log"]);
  });

  test("`verify` rejects a commit index that decreases", async () => {
    const [a, b, c] = healthy();
    c.add(progress({ commit: 9 }));
    expect(brokenRules(await verdictOf(a, b, c))).toEqual(["monotonic-commit"]);
  });

  test("`verify` rejects an applied index that decreases", async () => {
    const [a, b, c] = healthy();
    c.add(progress({ applied: 9 }));
    expect(brokenRules(await verdictOf(a, b, c))).toEqual(["monotonic-applied"]);
  });

  test("`verify` rejects an entry that is applied before it is committed", async () => {
    const [a, b, c] = healthy();
    c.add(progress({ ...entries(11, 11, 1), durable: 11, applied: 11 }));
    expect(brokenRules(await verdictOf(a, b, c))).toEqual(["applied-follows-commit"]);
  });

  test("`verify` rejects an acknowledgement of an entry that is not durable", async () => {
    const [a, b, c] = healthy();
    c.add(progress({ ...entries(11, 11, 1), acknowledged: 11 }));
    expect(brokenRules(await verdictOf(a, b, c))).toEqual(["acknowledgement-is-durable"]);
  });

  test("`verify` rejects a read that is served before its read index is applied", async () => {
    const [a, b, c] = healthy();
    c.add(progress({ reads: 3, readIndex: 11 }));
    expect(brokenRules(await verdictOf(a, b, c))).toEqual(["read-follows-applied"]);
  });
});

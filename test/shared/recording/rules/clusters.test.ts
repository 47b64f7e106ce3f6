import { describe, expect, test } from "vitest";
import {
  brokenRules,
  cluster,
  elects,
  healthy,
  healthyState,
  hears,
  progress,
  Tape,
  verdictOf,
  wins,
} from "../support.ts";

/** Tests `verify` on recordings of one cluster and of several clusters. */

test("correct recordings are accepted, with a full summary", async () => {
  const verdict = await verdictOf(...healthy());
  expect(verdict.findings).toEqual([]);
  expect(verdict).toMatchObject({
    accepted: true,
    findingCount: 0,
    clusters: [{ clusterId: "cluster", leaders: [{ term: 1, node: "A" }], commit: 10 }],
    recordings: [
      { node: "A", store: "storeA", files: 1, records: 8, firstBoot: 1, lastBoot: 1, term: 1, last: 10 },
      { node: "B", commit: 10, elections: 0, ended: null },
      { node: "C", commit: 10 },
    ],
  });
  expect(verdict.gaps.map(({ kind }) => kind)).toEqual(["tail", "tail", "tail"]);
});

test.each([
  ["removed", "removed"],
  ["storage-damaged", "failed"],
])("a node that ends with the code %s is shown as %s", async (code, ended) => {
  const [a, b, c] = healthy();
  const { recordings } = await verdictOf(a, b, c.add({ event: "failed", code }));
  expect(recordings.at(-1)).toMatchObject({ node: "C", ended });
});

describe("clusters", () => {
  const other = { ...cluster, clusterId: "other" };
  const bootstraps = (tape: Tape, configuration = other) =>
    tape.add(
      ...wins(tape.node, 1, configuration.voters).map((record) =>
        record.event === "leader" ? { ...record, clusterId: configuration.clusterId } : record,
      ),
      progress({
        first: 1,
        last: 1,
        runs: [[1, 1]],
        hash: null,
        configurations: [configuration],
        durable: 1,
      }),
    );

  test("`verify` rejects one data directory in two clusters that both committed entries", async () => {
    const [a, b, c] = healthy();
    const stray = bootstraps(new Tape("D").open("started")).add(progress({ commit: 1 }));
    expect(brokenRules(await verdictOf(a, b, c, stray))).toContain("one-cluster");
  });

  test("clusters that have no node in common are checked separately", async () => {
    const [a, b, c] = healthy();
    const unrelated = { ...other, voters: [["D", "storeD"]] as [string, string][] };
    const stray = bootstraps(new Tape("D").open("started"), unrelated).add(progress({ commit: 1 }));
    const verdict = await verdictOf(a, b, c, stray);
    expect(verdict.findings).toEqual([]);
    expect(verdict.clusters.map(({ clusterId }) => clusterId)).toEqual(["cluster", "other"]);
  });

  test("40,000 clusters in one recording are checked without comparing every pair", {
    tags: "long",
    timeout: 30_000,
  }, async () => {
    const [a] = healthy();
    const d = new Tape("D").open("started");
    // Comparing every pair would take 800 million comparisons.
    for (let term = 1; term <= 40_000; term++) {
      d.add({ event: "leader", term, clusterId: `cluster ${term}`, voters: other.voters });
    }
    const verdict = await verdictOf(a, d);
    expect(brokenRules(verdict)).toContain("recording-is-consistent");
  });

  test("`verify` rejects two leaders that each bootstrap a cluster with the same term and the same voters", async () => {
    const [a, b, c] = healthy();
    const rival = bootstraps(new Tape("D").open("started"));
    expect(brokenRules(await verdictOf(a, b, c, rival))).toContain("election-safety");
  });

  test("`verify` accepts two elections in a term if a voter lost its disk before the first commit", async () => {
    const [a, b, c] = healthy();
    const before = {
      ...other,
      voters: [
        ["D", "storeD"],
        ["B", "storeB"],
        ["C", "lost"],
      ] as [string, string][],
    };
    const verdict = await verdictOf(a, b, c, bootstraps(new Tape("D").open("started"), before));
    expect(brokenRules(verdict)).not.toContain("election-safety");
  });

  test("`verify` lets a bootstrapping leader join another cluster if its first entry reached no peer", async () => {
    const a = new Tape("A").open("started").add(...wins("A", 2));
    const b = new Tape("B").open("started").add(...elects("C", 1).slice(0, -1), ...elects("A", 2));
    const bootstrap = { first: 1, last: 1, runs: [[1, 2]] as const, configurations: [cluster], durable: 1 };
    for (const tape of [a, b]) tape.add(progress(bootstrap), progress({ commit: 1 }));
    const c = bootstraps(new Tape("C").open("started")).add(...hears("A", 2));
    c.add({ event: "truncated", from: 1, last: 1 }, progress({ ...bootstrap, commit: 1 }));
    const verdict = await verdictOf(a, b, c);
    expect(verdict.findings).toEqual([]);
    expect(verdict.clusters.map(({ clusterId, commit }) => [clusterId, commit])).toEqual([
      ["cluster", 1],
      ["other", 0],
    ]);
  });

  test("`verify` rejects a bootstrapping leader that joins another cluster after its own first entry was committed", async () => {
    const [a, b, c] = healthy();
    const lone = bootstraps(new Tape("D").open("started")).add(progress({ commit: 1 }));
    lone.add(...hears("A", 2));
    lone.open("started", { ...healthyState("D"), term: 2, durableTerm: 2, vote: null }, { boot: 2 });
    expect(brokenRules(await verdictOf(a, b, c, lone))).toContain("committed-never-changes");
  });
});

import { describe, expect, test } from "vitest";
import { plotOf } from "../../bench/soak/plot.ts";
import type { NodeSample, Sample, SoakRecord } from "../../bench/soak/record.ts";
import { emptyRecord } from "../../bench/soak/record.ts";
import { verdictOf } from "../../bench/soak/verdict.ts";

const MB = 1e6;
const NODE: NodeSample = {
  resident: 200 * MB,
  heap: null,
  descriptors: 60,
  database: 20 * MB,
  wal: 4 * MB,
  recording: MB,
  metrics: { isLeader: true, used: 15 * MB, sessions: 25, blockingReads: 10 },
};

/** A run in which nothing changes but what the two functions return. `ofNode` holds for all three nodes. */
function runOf(
  ofNode: (minute: number) => Partial<NodeSample> | null,
  ofSample: (minute: number) => Partial<Sample> = () => ({}),
  minutes = 45,
): SoakRecord {
  const record = emptyRecord({ minutes, rate: 100, faultSeconds: 60 }, "2026-01-01", "a <small> machine");
  for (let seconds = 5; seconds <= 60 * minutes; seconds += 5) {
    const changes = ofNode(seconds / 60);
    const node = changes && { ...NODE, ...changes };
    const usual = { putP99Ms: 8, readP99Ms: 4, failed: 0, cores: 0.3, loadAverage: 1 };
    record.samples.push({ seconds, nodes: [node, node, node], ...usual, ...ofSample(seconds / 60) });
  }
  return record;
}

const problemsOf = (...run: Parameters<typeof runOf>) => verdictOf(runOf(...run)).problems;
/** A heap of 100 MB with a full collection every `period` minutes. */
const heapOf = (minute: number, live: number, period = 1) => ({
  heap: { resident: 100 * MB, buffers: MB, live: live * MB, collections: Math.floor(minute / period) },
});
const same = () => ({});

describe("the verdict", () => {
  test("finds leaks of the node that is never restarted", () => {
    expect(problemsOf((minute) => ({ ...heapOf(minute, 40), resident: (200 + 1.2 * minute) * MB }))).toEqual([
      "A: resident memory grew",
    ]);
    expect(problemsOf((minute) => heapOf(minute, 10 + 1.5 * minute))).toEqual(["A: live heap grew"]);
    expect(problemsOf((minute) => ({ descriptors: 60 + minute }))).toEqual(["A: descriptors grew"]);
  });

  test("tells a saw-tooth from a leak below it, at any period and on every node's disk", () => {
    for (const period of [1, 4, 7, 11, 14]) {
      const withLeak = (perMinute: number) => (minute: number) => ({
        metrics: {
          ...NODE.metrics!,
          used: (8 + (16 * (minute % period)) / period + perMinute * minute) * MB,
        },
      });
      expect(problemsOf(withLeak(0))).toEqual([]);
      expect(problemsOf(withLeak(1))).toEqual(["A", "B", "C"].map((name) => `${name}: database in use grew`));
    }
  });

  test("takes garbage that waits for a rare collection for no leak, and still finds leaks beside it", () => {
    const run = (live: number, outsidePerMinute: number) => (minute: number) => ({
      heap: { ...heapOf(minute, live, 20).heap, resident: 5 * minute * MB },
      resident: (100 + (5 + outsidePerMinute) * minute) * MB,
    });
    expect(verdictOf(runOf(run(40, 0))).findings[0]).toMatchObject({ outcome: "not judged" });
    expect(problemsOf(run(40, 0))).toEqual([]);
    expect(problemsOf(run(90, 0))).toEqual(["A: size of the live heap passed its cap"]);
    expect(problemsOf(run(40, 3))).toEqual(["A: memory outside the heap grew"]);
  });

  test("ignores the first third, and nodes that are down", () => {
    const warmingUp = (minute: number) => ({ descriptors: Math.min(minute, 15) * 15 });
    expect(problemsOf((minute) => (minute > 20 && minute < 24 ? null : warmingUp(minute)))).toEqual([]);
  });

  test("lets a recording grow up to its cap", () => {
    expect(problemsOf((minute) => ({ recording: Math.min(64, 2 * minute) * MB }))).toEqual([]);
    expect(problemsOf((minute) => ({ recording: 2 * minute * MB }))).toContain("B: recording passed its cap");
  });

  test("tells a busy few minutes from lasting slowness and failures", () => {
    const from = (first: number) => (minute: number) => (minute > first ? { putP99Ms: 90, failed: 3 } : {});
    expect(problemsOf(same, from(40))).toEqual([]);
    expect(problemsOf(same, from(30))).toEqual(["p99 of puts grew", "failures in a sample grew"]);
  });

  test("does not judge growth while the caches fill", () => {
    const verdict = verdictOf(
      runOf((minute) => ({ ...heapOf(minute, 40), resident: 50 * minute * MB }), same, 10),
    );
    expect(verdict).toMatchObject({ isLongEnough: false, problems: [] });
    expect(verdict.findings[0]).toMatchObject({ name: "A: resident memory", outcome: "not judged" });
  });

  test("fails a run of any length for a violation, and for a kind of request that mostly failed", () => {
    const requests = { put: { answered: 99, failed: 1 }, renew: { answered: 1, failed: 9 } };
    const { problems } = verdictOf({ ...runOf(same, same, 0), requests, violations: ["a write is lost"] });
    expect(problems).toEqual(["a write is lost", "renew: 9 of 10 requests failed"]);
  });
});

describe("the plot", () => {
  /** The points of each unbroken part of a line. */
  function lineOf(svg: string, label: string): number[][][] {
    const [, path = ""] = new RegExp(`aria-label="${label}" d="([^"]*)"`).exec(svg) ?? [];
    const parts = path.split("M").slice(1);
    return parts.map((part) => part.split("L").map((point) => point.split(" ").map(Number)));
  }

  test("draws a value in proportion, with a gap while the node is down", () => {
    const svg = plotOf(
      runOf((minute) => (minute > 20 && minute < 21 ? null : { resident: minute * 4 * MB })),
    );
    const [before, after, ...more] = lineOf(svg, "A resident");
    expect(more).toEqual([]);
    // The axis ends at 200 MB, and has 170 pixels.
    expect([before!.at(-1), after!.at(-1)]).toEqual([
      [462.2, 170 * (1 - 80 / 200)],
      [970, 17],
    ]);
  });

  test("draws p99 on a logarithmic axis", () => {
    const svg = plotOf(runOf(same, () => ({ putP99Ms: 100, readP99Ms: 10 })));
    expect(["puts", "linearizable reads"].map((label) => lineOf(svg, label)[0]![0]![1])).toEqual([0, 70]);
  });

  test("marks each fault at its time", () => {
    const record = runOf(same);
    record.faults.push({ seconds: 1350, node: 1, role: "leader", signal: "SIGKILL" });
    expect(plotOf(record).match(/(?<=class="fault"><path d="M)[\d.]+/g)).toEqual([String((56 + 970) / 2)]);
  });

  test("is well-formed for a run that ended before its first sample", () => {
    expect(plotOf(runOf(same, same, 0))).not.toMatch(/NaN|Infinity|undefined|<small/);
  });
});

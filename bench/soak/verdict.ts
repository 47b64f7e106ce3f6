import { quantiles, sum } from "../figures.ts";
import type { NodeSample, Sample, SoakRecord } from "./record.ts";
import { NODE_NAMES, STEADY, WATCHERS } from "./record.ts";

/** Decides from a record what grew. */

const MB = 1e6;
/**
 * Growth is judged only if the first third of the run had so many requests. By then the caches of keys and values are full,
 * and the log has been compacted.
 */
export const WARM_UP_REQUESTS = 75_000;
/** In a shorter time the sessions that expire have not reached their number. */
const WARM_UP_SECONDS = 30;
/** With fewer full garbage collections, a third of the run may lie on one slope of their saw-tooth. */
const LEAST_COLLECTIONS = 2;
/** If more requests of one kind fail, the run has not tested that kind. */
const MOST_FAILED_SHARE = 0.5;

type Unit = "MB" | "ms" | "";

/** Growth up to `share` of the earlier value plus `plus` is noise. */
interface Noise {
  readonly share: number;
  readonly plus: number;
  /** The series rises until a full garbage collection, or changes only with one. */
  readonly followsCollections?: boolean;
}

interface Series {
  readonly name: string;
  readonly unit: Unit;
  readonly of: (sample: Sample) => number | null | undefined;
  /** A series with a cap may grow up to it. */
  readonly rule: Noise | { readonly cap: number };
}

/** The 10th and the 90th percentile: the bottom and the top of a saw-tooth, without the spikes of faults. */
export type Band = readonly [low: number, high: number];

export interface Finding {
  readonly name: string;
  readonly unit: Unit;
  /** null: that third has no value. */
  readonly middle: Band | null;
  readonly last: Band | null;
  readonly outcome: "steady" | "GREW" | "below its cap" | "ABOVE ITS CAP" | "not judged";
}

export interface Verdict {
  readonly findings: readonly Finding[];
  readonly isLongEnough: boolean;
  /** Empty: the run has passed. */
  readonly problems: readonly string[];
}

function seriesOfNode(name: string, node: number): Series[] {
  const series = (
    what: string,
    unit: Unit,
    of: (sample: NodeSample) => number | null | undefined,
    rule: Series["rule"],
  ): Series => ({ name: `${name}: ${what}`, unit, rule, of: ({ nodes }) => nodes[node] && of(nodes[node]) });
  const ofProcess = [
    series("resident memory", "MB", (one) => one.resident, {
      share: 0.05,
      plus: 5 * MB,
      followsCollections: true,
    }),
    series("live heap", "MB", (one) => one.heap?.live, {
      share: 0.1,
      plus: 10 * MB,
      followsCollections: true,
    }),
    // These two hold however rare the collections are. The cap leaves room for the code and for full caches.
    series("size of the live heap", "MB", (one) => one.heap?.live, { cap: 80 * MB }),
    series("memory outside the heap", "MB", (one) => one.heap && one.resident - one.heap.resident, {
      share: 0.1,
      plus: 10 * MB,
    }),
    series("descriptors", "", (one) => one.descriptors, { share: 0, plus: 10 }),
    series("sessions", "", (one) => one.metrics?.sessions, { share: 0.25, plus: 10 }),
    // A node that was paused has not yet seen which clients hung up.
    series("blocking reads", "", (one) => one.metrics?.blockingReads, { cap: 2 * WATCHERS }),
  ];
  return [
    ...(node === STEADY ? ofProcess : []),
    series("database in use", "MB", (one) => one.metrics?.used, { share: 0.1, plus: 3 * MB }),
    // The caps of docs/operating/disks.md, with slack: a node frees space only after the write that passes a cap.
    series("free pages", "MB", (one) => one.metrics && Math.max(0, one.database - one.metrics.used), {
      cap: 35 * MB,
    }),
    series("write-ahead log", "MB", (one) => one.wal, { cap: 17 * MB }),
    series("recording", "MB", (one) => one.recording, { cap: 65 * MB }),
  ];
}

const SERIES: readonly Series[] = [
  ...NODE_NAMES.flatMap(seriesOfNode),
  // Other work on the machine can double a latency.
  { name: "p99 of puts", unit: "ms", of: (sample) => sample.putP99Ms, rule: { share: 1, plus: 5 } },
  { name: "p99 of reads", unit: "ms", of: (sample) => sample.readP99Ms, rule: { share: 1, plus: 5 } },
  { name: "failures in a sample", unit: "", of: (sample) => sample.failed, rule: { share: 0, plus: 0 } },
];

export function verdictOf({ samples, settings, requests, violations }: SoakRecord): Verdict {
  const thirdSeconds = (samples.at(-1)?.seconds ?? 0) / 3;
  const isLongEnough = thirdSeconds >= Math.max(WARM_UP_SECONDS, WARM_UP_REQUESTS / settings.rate);
  const middle = samples.filter(({ seconds }) => seconds > thirdSeconds && seconds <= 2 * thirdSeconds);
  const last = samples.filter(({ seconds }) => seconds > 2 * thirdSeconds);
  const hasCollections = [middle, last].every((third) => collectionsIn(third) >= LEAST_COLLECTIONS);

  const findings = SERIES.map(({ name, unit, of, rule }): Finding => {
    const valuesOf = (some: readonly Sample[]) => some.flatMap((sample) => of(sample) ?? []);
    const bands = { middle: bandOf(valuesOf(middle)), last: bandOf(valuesOf(last)) };
    if ("cap" in rule) {
      const isAbove = valuesOf(samples).some((value) => value > rule.cap);
      return { name, unit, ...bands, outcome: isAbove ? "ABOVE ITS CAP" : "below its cap" };
    }
    const isJudged = isLongEnough && (hasCollections || !rule.followsCollections);
    return { name, unit, ...bands, outcome: isJudged ? trend(bands.middle, bands.last, rule) : "not judged" };
  });

  const problems = [
    ...violations,
    ...findings.filter(({ outcome }) => outcome === "GREW").map(({ name }) => `${name} grew`),
    ...findings
      .filter(({ outcome }) => outcome === "ABOVE ITS CAP")
      .map(({ name }) => `${name} passed its cap`),
    ...Object.entries(requests)
      .filter(([, { answered, failed }]) => failed > MOST_FAILED_SHARE * (answered + failed))
      .map(([kind, { answered, failed }]) => `${kind}: ${failed} of ${answered + failed} requests failed`),
  ];
  return { findings, isLongEnough, problems };
}

/** The steady node's full garbage collections between the first and the last of these samples. */
export function collectionsIn(samples: readonly Sample[]): number {
  const counts = samples.flatMap(({ nodes }) => nodes[STEADY]?.heap?.collections ?? []);
  return (counts.at(-1) ?? 0) - (counts[0] ?? 0);
}

function bandOf(values: readonly number[]): Band | null {
  return values.length === 0 ? null : (quantiles(values, 0.1, 0.9) as [number, number]);
}

/** A leak lifts both ends of the band. The phase of a saw-tooth, or a busy minute, moves only one. */
function trend(middle: Band | null, last: Band | null, { share, plus }: Noise): Finding["outcome"] {
  if (middle === null || last === null) return "not judged";
  return middle.every((before, end) => last[end]! > before * (1 + share) + plus) ? "GREW" : "steady";
}

/** The share of the samples in which the steady node led. */
export function leadShare({ samples }: SoakRecord): number {
  return sum(samples.map(({ nodes }) => (nodes[STEADY]?.metrics?.isLeader ? 1 : 0))) / (samples.length || 1);
}

import { deepEqual, equal } from "node:assert/strict";
import * as fc from "fast-check";
import { expect, test } from "vitest";
import type {
  ProgressRecord,
  RecordedConfiguration,
  RecordedEvent,
} from "../../../shared/recording/records.ts";
import { TermRuns } from "../../../shared/recording/term-runs.ts";
import { cluster, progress, Tape, verdictOf, wins } from "./support.ts";

/** Tests `TermRuns`, the run-length encoding of a log's terms, with any number of entries and terms. */

type Step = { readonly append: number; readonly rise: boolean } | { readonly keep: number };

const steps: fc.Arbitrary<Step[]> = fc.array(
  fc.oneof(
    { weight: 4, arbitrary: fc.record({ append: fc.integer({ min: 1, max: 5 }), rise: fc.boolean() }) },
    { weight: 1, arbitrary: fc.record({ keep: fc.nat(60) }) },
  ),
  { maxLength: 120 },
);

/**
 * Asserts that `runs` matches `terms`, the terms of the entries from index `first` on. The loops use node:assert, which is
 * much faster than `expect`.
 */
function expectSame(runs: TermRuns, first: number, terms: readonly number[]): void {
  const last = first + terms.length - 1;
  expect(runs).toMatchObject({ first, last, lastTerm: terms.at(-1) ?? 0 });
  for (let index = first - 2; index <= last + 2; index++) equal(runs.termAt(index), terms[index - first]);
  const middle = first + Math.floor(terms.length / 2);
  for (const [from, to] of [
    [0, last + 3],
    [middle, last],
    [first, middle],
    [middle, middle],
  ] as const) {
    const listed = runs.stretches(from, to).flatMap((stretch) => {
      const count = stretch.last - stretch.first + 1;
      return Array.from({ length: count }, (_, at) => [stretch.first + at, stretch.term]);
    });
    const all = terms.map((term, at) => [first + at, term] as const);
    deepEqual(
      listed,
      all.filter(([index]) => from <= index && index <= to),
    );
  }
}

test("`TermRuns`, a run-length list of terms, and its copies match a plain array after appends and truncations", async () => {
  const property = fc.property(fc.integer({ min: 1, max: 9 }), steps, (first, moves) => {
    let runs = new TermRuns([[first, 1]], first);
    let terms = [1];
    for (const move of moves) {
      const copy = runs.copy();
      const copied = [...terms];
      if ("append" in move) {
        const term = (terms.at(-1) ?? 0) + (move.rise || terms.length === 0 ? 1 : 0);
        runs.append(term, first + terms.length + move.append - 1);
        terms = [...terms, ...Array.from({ length: move.append }, () => term)];
      } else {
        terms = terms.slice(0, move.keep);
        runs.truncate(first + terms.length);
      }
      expectSame(copy, first, copied);
    }
    expectSame(runs, first, terms);
    const listed = runs.newest(Number.POSITIVE_INFINITY);
    if (terms.length > 0) {
      runs = new TermRuns(listed, first + terms.length - 1);
      expectSame(runs, first, terms);
      expect(runs.newest(3)).toEqual(listed.slice(-3));
    }
  });
  await fc.assert(property, { numRuns: 300 });
});

/** Returns the recording of a single node that wins a new election before every entry. */
function restless(terms: number): Tape {
  const alone: RecordedConfiguration = { ...cluster, voters: [["A", "storeA"]] };
  const tape = new Tape("A").open("started");
  for (let term = 1; term <= terms; term++) {
    const configurations = term === 1 ? { configurations: [alone] } : {};
    const entry: ProgressRecord = progress({
      first: term,
      last: term,
      runs: [[term, term]],
      hash: null,
      ...configurations,
    });
    const down: RecordedEvent = { event: "stepped-down", term, cause: "higher-term" };
    tape.add(...wins("A", term, alone.voters), { ...entry, durable: term });
    tape.add(progress({ commit: term, applied: term }), down);
  }
  return tape;
}

test("`verify` handles 30,000 terms of one entry each without quadratic cost", {
  tags: "long",
  timeout: 60_000,
}, async () => {
  // A separate list for every leader would need 450 million runs, and exhaust the memory.
  const verdict = await verdictOf(restless(30_000));
  expect(verdict.findings).toEqual([]);
  expect(verdict.clusters).toMatchObject([{ commit: 30_000 }]);
  expect(verdict.clusters[0]?.leaders).toHaveLength(30_000);
});

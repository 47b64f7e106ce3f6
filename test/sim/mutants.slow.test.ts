import { expect, test } from "vitest";
import { breakMutant } from "./break-mutant.ts";

/**
 * The simulator is shown to catch what it is for. Each mutant is judged by one invariant alone, and by one that says
 * what it does to the cluster, not what it does: a node that fails over it is restarted and the run goes on. The number
 * is the seed to begin with, so that it does not take long; all of them are run where it finds nothing.
 */
test.concurrent.each([
  ["core-vote-before-durability", "election-safety", 115],
  ["core-old-term-commit", "leader-completeness", 142],
  ["core-ack-before-durability", "committed-on-quorum", 0],
  ["core-truncation-without-conflict", "committed-never-changes", 210],
  ["node-forward-applied-twice", "at-most-once", 15],
  ["node-outcome-guessed", "none-means-none", 0],
  ["node-refusal-by-later-run", "none-means-none", 292],
  ["core-read-unconfirmed", "linearizability", 129],
  ["core-read-before-first-commit", "linearizability", 5],
  ["http-read-stale-by-default", "linearizability", 26],
  ["core-quiet-read-from-memory", "linearizability", 68],
  ["core-wake-up-lost", "liveness", 22],
  ["core-quiet-before-committed", "silence", 6],
  ["http-watch-passes-over-change", "answers-follow-log", 26],
  ["http-stale-read-denies-log", "answers-follow-log", 5],
  // A copy that runs beside the original, and one that was put back.
  ["node-older-copy-heard", "refused-directory-stays-out", 29],
  ["node-older-copy-heard", "refused-directory-stays-out", 62],
  ["node-wiped-disk-heard", "refused-directory-stays-out", 82],
  ["core-command-before-founding", "node-does-not-fail", 3],
  ["store-batch-wakes-first-key", "answers-follow-log", 54],
  ["store-prefix-deletion-unseen", "answers-follow-log", 26],
  ["store-deletion-forgotten", "answers-follow-log", 149],
  ["storage-removal-by-index", "values-are-kept", 0],
  ["store-removal-before-table", "values-are-kept", 0],
  ["node-removal-before-flush", "removed-was-applied", 3],
  ["node-snapshot-before-sync", "acknowledgement-is-durable", 20],
  ["node-snapshot-without-sessions", "replicas-agree", 29],
])("%s breaks %s within 300 seeds", async (name, invariant, first) => {
  expect(await breakMutant(name, invariant, first)).toMatchObject({ invariant });
});

import { expect, test } from "vitest";
import type { ScenarioResult } from "../../../../cli/lab/cluster/result.ts";
import type { ScenarioProgress } from "../../../../cli/lab/failures/blame.ts";
import { Blame } from "../../../../cli/lab/failures/blame.ts";
import { followerFailure, leaderFailure, reads, replication } from "../../../../cli/lab/scenarios/crashes.ts";
import { partitionedFollower } from "../../../../cli/lab/scenarios/partitioned-follower.ts";
import type { Scenario } from "../../../../cli/lab/scenarios/scenario.ts";
import { staleCandidate } from "../../../../cli/lab/scenarios/votes.ts";

type Play = readonly [scenario: Scenario, code: string | null, progress?: ScenarioProgress];

function results(plays: readonly Play[], unchosen: readonly Scenario[] = []): string[] {
  const blame = new Blame(
    plays.map(([scenario]) => scenario),
    unchosen,
    new Set(),
  );
  return plays.map(([scenario, code, progress = "playing"]) => {
    const played = {
      number: 1,
      name: scenario.name,
      result: code ? "failed" : "held",
      sentences: [],
      failure: code && { code },
    };
    const { name, result, failure } = blame.assign(scenario, played as unknown as ScenarioResult, progress);
    expect(name).toBe(scenario.name);
    return failure?.code ?? result;
  });
}

test("a student's bug is counted against the first scenario that hits it, and later only those designed to test for it", () => {
  expect(
    results([
      [replication, "catches-up"],
      [leaderFailure, "catches-up", "decided"],
      [followerFailure, "catches-up"],
      [reads, "catches-up"],
      [partitionedFollower, "catches-up", "preparing"],
      [staleCandidate, "answers", "decided"],
    ]),
  ).toEqual(["catches-up", "held", "catches-up", "left out", "left out", "answers"]);
});

test("if a node with a stale log wins an election in an earlier scenario, the stale-candidate scenario is failed for it", () => {
  const early: Play = [partitionedFollower, "leader-is-complete"];
  expect(results([early, [staleCandidate, null]])).toEqual(["left out", "leader-is-complete"]);
  expect(results([early], [staleCandidate])).toEqual(["left out"]);
  // If the host cannot run the stale-candidate scenario, the earlier scenario fails instead.
  expect(results([early])).toEqual(["leader-is-complete"]);
});

test("a scenario that another scenario's bug interrupts names that bug", () => {
  const blame = new Blame([replication, reads], [], new Set());
  const failed = { number: 2, sentences: [], failure: { code: "catches-up" } } as unknown as ScenarioResult;
  blame.assign(replication, failed, "playing");
  expect(blame.assign(reads, failed, "playing").sentences).toEqual([
    "Skipped because the fault from scenario 2 (catches-up) blocked this scenario.",
  ]);
});

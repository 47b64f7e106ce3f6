import { expect, test } from "vitest";
import type { LabCluster } from "../../../../cli/lab/cluster/cluster.ts";
import type { Sample } from "../../../../cli/lab/evidence/status.ts";
import { electionStory } from "../../../../cli/lab/scenarios/election-story.ts";
import { logText } from "../../../../shared/health/log/log-text.ts";

test.each([
  ["founding", "All nodes had responded and none belonged to a cluster yet"],
  ["peer-lost", "It found the old leader's port closed"],
  ["transfer", "The old leader was shutting down"],
  ["timeout", "It received no heartbeat within its election timeout"],
] as const)(
  "the lab report reads the election's cause (%s) from the winner's log lines",
  async (cause, sentence) => {
    const lines = [
      cause === "timeout" ? "" : logText("A", { type: "candidacy-cause", cause, leader: null }),
      logText("A", { type: "candidate", term: 1, cause }),
      "[Node A] Became Leader (term 1)",
    ];
    const observer = {
      traffic: { votesFor: () => [] },
      journal: { printedBy: () => lines },
      until: async (find: () => unknown) => find(),
    };
    const story = await electionStory(
      { observer, findings: {} } as unknown as LabCluster,
      { id: "A", term: 1 } as Sample,
    );
    expect(story).toContain(`A won the election in term 1. ${sentence}`);
  },
);

test("the lab explains randomized timeouts and majorities only at its first election", async () => {
  const cluster = {
    observer: { traffic: { votesFor: () => [{ to: "B" }] } },
    findings: {},
  } as unknown as LabCluster;
  const tell = () => electionStory(cluster, { id: "A", term: 1 } as Sample);
  expect(await tell()).toMatch(/randomized.*majority/);
  expect(await tell()).toBe(
    "A won the election in term 1. It received no heartbeat within its election timeout. It got a vote from B and voted for itself.",
  );
});

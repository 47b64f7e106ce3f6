import { expect, test } from "vitest";
import type { LabCluster } from "../../../../cli/lab/cluster/cluster.ts";
import { untilSeen } from "../../../../cli/lab/scenarios/rounds.ts";

test.each([
  ["ends with the first conclusive round", { roundMs: 100, seenIn: 2, pauses: 0 }, 3],
  ["repeats even a long round once", { roundMs: 60_000, seenIn: -1, pauses: 0 }, 2],
  ["repeats long rounds as long as a node pauses in them", { roundMs: 60_000, seenIn: -1, pauses: 3 }, 4],
  ["gives up on a program that always pauses", { roundMs: 100, seenIn: -1, pauses: 99 }, 6],
])("the lab %s", async (_, { roundMs, seenIn, pauses }, rounds) => {
  const cluster = { now: 0, observer: { pausedMs: -1 } };
  const run = untilSeen(cluster as LabCluster, async function* (count) {
    if (count < pauses) cluster.observer.pausedMs = cluster.now + 1;
    cluster.now += roundMs;
    yield "played";
    return count === seenIn;
  });
  const sentences: unknown[] = [];
  for await (const sentence of run) sentences.push(sentence);
  expect(sentences.filter((one) => one === "played")).toHaveLength(rounds);
  expect(sentences.at(-1)).toBe("played");
});

import { setTimeout as sleep } from "node:timers/promises";
import type { BenchCluster } from "./clusters.ts";
import type { Recorder } from "./recorder.ts";

/**
 * Measures the longest time without an acknowledged write when the leader is killed (kill -9), or stopped cleanly (SIGTERM).
 *
 * A put is sent every 5 ms, round-robin to the members, without waiting for earlier puts. If a put fails or times out after
 * a second, it is retried at the next member, until it is acknowledged.
 */

const PUT_EVERY_MS = 5;
/** How long puts are sent before the leader is stopped, and how long they continue once new puts succeed again. */
const STEADY_MS = 500;
const ANSWER_WITHIN_MS = 1000;
/**
 * The pause between retries doubles each time. Otherwise the retries during a long outage would take processor time from the
 * election.
 */
const RETRY_PAUSE_MS = { first: 10, most: 500 };
/** A put counts as hung if it is not acknowledged within this time. */
const HANGS_AFTER_MS = 15_000;
const RECOVER_WITHIN_MS = 30_000;

export async function measureGaps(
  recorder: Recorder,
  clusters: readonly BenchCluster[],
  runs: number,
): Promise<void> {
  await recorder.measure("kill -9", clusters, runs, (cluster) => measureGap(cluster, "SIGKILL"));
  await recorder.measure("clean stop", clusters, runs, (cluster) => measureGap(cluster, "SIGTERM"));
}

async function measureGap(cluster: BenchCluster, signal: NodeJS.Signals): Promise<{ gapMs: number }> {
  const leader = await cluster.ready();
  const acknowledgedAt: number[] = [];
  const open = new Set<Promise<void>>();
  let sent = 0;
  let hung = 0;
  let signalAt = Number.POSITIVE_INFINITY;
  let recoveredAt = Number.POSITIVE_INFINITY;

  const put = async (number: number) => {
    const sentAt = performance.now();
    for (let member = number; performance.now() < sentAt + HANGS_AFTER_MS; member++) {
      const isDone = await cluster.put(member % 3, number, ANSWER_WITHIN_MS).then(
        () => true,
        () => false,
      );
      const now = performance.now();
      if (isDone) {
        acknowledgedAt.push(now);
        if (sentAt > signalAt) recoveredAt = Math.min(recoveredAt, now);
        return;
      }
      await sleep(Math.min(RETRY_PAUSE_MS.first * 2 ** (member - number), RETRY_PAUSE_MS.most));
    }
    hung++;
  };
  const timer = setInterval(() => {
    const call = put(sent++).finally(() => open.delete(call));
    open.add(call);
  }, PUT_EVERY_MS);
  try {
    await sleep(STEADY_MS);
    signalAt = performance.now();
    cluster.end(leader, signal);
    while (performance.now() < recoveredAt + STEADY_MS) {
      if (performance.now() > signalAt + RECOVER_WITHIN_MS) throw new Error("the cluster does not recover");
      await sleep(20);
    }
  } finally {
    clearInterval(timer);
  }
  const until = recoveredAt + STEADY_MS;
  await Promise.all(open);
  await cluster.restart(leader);
  if (hung > 0) throw new Error(`${hung} of ${sent} puts were never acknowledged`);
  return { gapMs: longestGap(acknowledgedAt, signalAt, until) };
}

function longestGap(times: readonly number[], from: number, to: number): number {
  let longest = 0;
  for (const [position, time] of times.entries()) {
    if (time < from || time > to || position === 0) continue;
    longest = Math.max(longest, time - times[position - 1]!);
  }
  return longest;
}

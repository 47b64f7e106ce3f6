import type { LabCluster } from "../cluster/cluster.ts";
import type { LabEvidence } from "../cluster/findings.ts";
import type { DECIDED } from "./scenario.ts";

/** One attempt to provoke a situation. Yields sentences for the report, and returns whether the lab saw the situation. */
export type LabRound = AsyncGenerator<string | typeof DECIDED, boolean>;

const MAX_ROUNDS = 6;
/** Some correct programs never get into a situation. After this time, only a round in which a node paused is repeated. */
const ENOUGH_MS = 10_000;

/** Plays `round`, counted from 0, until it is conclusive. An inconclusive first round is always repeated. */
export async function* untilSeen(cluster: LabCluster, round: (count: number) => LabRound): LabRound {
  const endMs = cluster.now + ENOUGH_MS;
  for (let count = 0; ; count++) {
    const fromMs = cluster.now;
    if (yield* round(count)) return true;
    const isWorthIt = count === 0 || cluster.now < endMs || cluster.observer.pausedMs >= fromMs;
    if (!isWorthIt || count + 1 === MAX_ROUNDS) return false;
    yield "The situation under test did not occur, so the lab repeated the round.";
  }
}

/** Whether the lab has all the evidence that it can get. An item is `false` if the tested program cannot show it. */
export function hasSeen({ findings }: LabCluster, ...wanted: readonly (LabEvidence | false)[]): boolean {
  return wanted.every((one) => one === false || findings.evidence.has(one));
}

/** Returns a key for this round alone, so that an earlier round's entry is not mistaken for this one's. */
export function keyIn(round: number, key: string): string {
  return key + "r".repeat(round);
}

import type { Core, LeaderState } from "./core.ts";
import { electionTimeoutMinMs, isLowPriority } from "./core.ts";
import type { Progress } from "./progress.ts";
import { startTransfer } from "./transfer.ts";
import type { LogIndex } from "./types.ts";

/**
 * Election priority. A low-priority voter exists for the quorum. It campaigns last, and yields to every other
 * candidate. It may still win because its log was ahead. It then transfers leadership as soon as another voter has
 * caught up (thesis 3.10).
 *
 * Safety does not depend on priority. Such a node votes, acknowledges and counts like any other. Priority changes only
 * when elections begin (paper 5.2, 9.3).
 */

/** The minimum time between two leadership transfers, in election timeouts. It doubles when leadership returns quickly. */
const minWaitTimeouts = 10;
const maxWaitMs = 600_000;

/** Called at each heartbeat: a leader of low priority hands over to a follower that may lead in its place. */
export function considerTransfer(core: Core, leader: LeaderState): void {
  const { state } = core;
  if (!isLowPriority(core) || leader.transfer || state.stalled) return;
  const caughtUp = Math.min(state.commitIndex, leader.beatCommit);
  if (state.commitIndex < leader.firstIndex || state.now < state.handOverAt) return;
  const successor = leader.progress.find((progress) => mayLead(core, progress, caughtUp));
  if (successor === undefined) return;
  // Double the backoff if leadership came back soon after the last transfer, so that a slow or unstable successor gets more
  // time to recover.
  const isSoon = state.now < state.handOverAt + 2 * state.handOverWaitMs;
  const minWaitMs = minWaitTimeouts * electionTimeoutMinMs(core);
  state.handOverWaitMs = isSoon ? Math.min(maxWaitMs, 2 * state.handOverWaitMs) : minWaitMs;
  state.handOverAt = state.now + state.handOverWaitMs;
  startTransfer(core, successor.id);
}

/**
 * Keeps a low-priority node that was just given leadership by a transfer from passing it on at once. Leadership could go
 * straight back to the previous leader, which had a reason to give it up, such as a stalled disk.
 */
export function deferTransfer(core: Core): void {
  const { state } = core;
  state.handOverAt = Math.max(state.handOverAt, state.now + minWaitTimeouts * electionTimeoutMinMs(core));
}

function mayLead({ state, settings }: Core, progress: Progress, caughtUp: LogIndex): boolean {
  return (
    !progress.lowPriority &&
    progress.state === "replicate" &&
    progress.matchIndex >= caughtUp &&
    progress.contactAt + 2 * settings.heartbeatMs > state.now
  );
}

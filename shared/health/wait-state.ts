import type { Uses } from "../replica/node-context.ts";
import type { WaitState } from "./status.ts";

type WaitContext = Uses<"applier" | "applyMs" | "clock" | "options" | "raft" | "slowDisk">;

/** A follower has lost its leader long before its election timeout says so. */
const MISSED_HEARTBEATS = 3;

/** See `WaitState`. `hasRequests`: a command, read or renewal waits for its answer. */
export function waitStateOf(context: WaitContext, hasRequests: boolean): WaitState {
  const { applyMs, clock } = context;
  return { waitsFor: waitsFor(context, hasRequests), applyMs, diskWaitMs: clock.diskWaitMs?.() ?? 0 };
}

function waitsFor(
  { applier, clock, options, raft, slowDisk }: WaitContext,
  hasRequests: boolean,
): WaitState["waitsFor"] {
  const { heartbeatMs } = options.timings;
  // A stalled disk ends leadership, and delays elections. The cause is then still the disk.
  if (slowDisk.waitedMs >= heartbeatMs) return "replication";
  if (applier.isBehind) return "applying";
  const silentMs = raft.role === "Leader" || raft.quiet ? 0 : clock.now() - (raft.contactAt() ?? 0);
  if (raft.leader === null || silentMs > MISSED_HEARTBEATS * heartbeatMs) return "leader";
  return hasRequests ? "replication" : null;
}

import type { RaftReader } from "../replica/core.ts";
import type { SlowDisk } from "../replica/disk/slow-disk.ts";
import type { Load } from "../replica/observe/load.ts";
import type { ReplicaOptions } from "../replica/options.ts";
import type { Clock } from "../replica/ports.ts";
import type { Applier } from "../replica/state-machine/applier.ts";
import type { WaitState } from "./status.ts";

interface WaitParts {
  readonly applier: Applier;
  readonly clock: Clock;
  readonly load: Load;
  readonly options: ReplicaOptions;
  readonly raft: RaftReader;
  readonly slowDisk: SlowDisk;
}

/** A follower has lost its leader long before its election timeout says so. */
const MISSED_HEARTBEATS = 3;

/** See `WaitState`. `hasRequests`: a command, read or renewal waits for its answer. */
export function waitStateOf(parts: WaitParts, hasRequests: boolean): WaitState {
  const { clock, load } = parts;
  return {
    waitsFor: waitsFor(parts, hasRequests),
    applyMs: load.applyMs,
    diskWaitMs: clock.diskWaitMs?.() ?? 0,
  };
}

function waitsFor(
  { applier, clock, options, raft, slowDisk }: WaitParts,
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

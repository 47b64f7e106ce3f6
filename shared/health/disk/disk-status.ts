import type { Peers } from "../../node/peers.ts";
import { bytesLeft } from "../../replica/disk/disk-quota.ts";
import type { Uses } from "../../replica/node-context.ts";
import type { DiskSpace } from "../../replica/ports.ts";
import type { DiskStatus } from "../../text/disk-notice.ts";

type DiskContext = Uses<"diskQuota" | "view">;

/**
 * Returns the disk space. A quiesced node reads it each time, because it does not poll and other programs may fill the disk.
 */
export function spaceOf({ view, diskQuota }: DiskContext): DiskSpace | null {
  return view.quiet ? diskQuota.presentSpace() : diskQuota.space;
}

export function diskStatusOf(space: DiskSpace, { view, diskQuota }: DiskContext, peers: Peers): DiskStatus {
  const left = bytesLeft(space);
  const full = diskQuota.isFull || left === 0;
  // Only an active leader knows whether writes are rejected. A quiesced leader gets no reports of its followers' disk space.
  const decides = view.role === "Leader" && !view.quiet;
  const writes = decides && { writesRefused: full || !peers.majorityHasSpace() };
  return { used: space.used, quota: space.quota, left, full, ...writes };
}

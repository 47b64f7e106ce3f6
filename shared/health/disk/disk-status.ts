import type { DiskQuota } from "../../replica/disk/disk-quota.ts";
import { bytesLeft } from "../../replica/disk/disk-quota.ts";
import type { DurableView } from "../../replica/durable-view.ts";
import type { DiskSpace } from "../../replica/ports.ts";
import type { DiskStatus } from "../../text/disk-notice.ts";
import type { ClusterSpace } from "./cluster-space.ts";

interface DiskParts {
  readonly clusterSpace: ClusterSpace;
  readonly diskQuota: DiskQuota;
  readonly durable: DurableView;
}

/**
 * Returns the disk space. A quiesced node reads it each time, because it does not poll and other programs may fill the disk.
 */
export function spaceOf({ durable, diskQuota }: DiskParts): DiskSpace | null {
  return durable.view.quiet ? diskQuota.presentSpace() : diskQuota.space;
}

export function diskStatusOf(space: DiskSpace, { clusterSpace, diskQuota, durable }: DiskParts): DiskStatus {
  const { view } = durable;
  const left = bytesLeft(space);
  const full = diskQuota.isFull || left === 0;
  // Only an active leader knows whether writes are rejected. A quiesced leader gets no reports of its followers' disk space.
  const decides = view.role === "Leader" && !view.quiet;
  const writes = decides && { writesRefused: full || !clusterSpace.majorityHasSpace() };
  return { used: space.used, quota: space.quota, left, full, ...writes };
}

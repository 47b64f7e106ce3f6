import { sizeText } from "./size-text.ts";

/** The `raft.disk` field of /status, in bytes. Older releases report only `used` and `quota`. */
export interface DiskStatus {
  /** The size of the node's data. */
  readonly used: number;
  /** The maximum size of the node's data. */
  readonly quota: number;
  /** How much the data may grow until the quota or the file system leaves no space for new values. */
  readonly left?: number;
  /** True if this node has no disk space for new values. */
  readonly full?: boolean;
  /**
   * Whether the cluster rejects new values, because the leader or a majority has no disk space. Only the leader reports this
   * field, and not while it is quiesced.
   */
  readonly writesRefused?: boolean;
}

export interface NodeDisk {
  readonly id: string;
  readonly isLeader: boolean;
  readonly disk: DiskStatus | undefined;
}

/** What `raft-lite status` and the page say about disks. */
export interface DiskNotice {
  readonly writesRefused: boolean;
  readonly title: string;
  /** A sentence for each node that is full or nearly full, then what to do. */
  readonly lines: readonly string[];
}

/**
 * A disk is nearly full when less than this share of the quota is left, as in the alert RaftLiteDiskFilling
 * (docs/operating/monitoring.md).
 */
const NEARLY_FULL = 0.15;
/**
 * The share of the quota that values may fill. The rest is the reserve: for deletions, configurations, terms and votes.
 */
export const FOR_VALUES = 0.9;
const ADVICE = "Delete keys, free up disk space, or raise the quota (--quota, or RAFT_QUOTA on a Worker).";

/** Builds the disk warning for the `nodes` that respond. Returns null if none of them reports low disk space. */
export function diskNotice(nodes: readonly NodeDisk[], voters: number): DiskNotice | null {
  const disks = nodes.flatMap(({ disk, ...node }) =>
    disk === undefined ? [] : { ...node, ...completed(disk) },
  );
  const short = disks.filter(({ full, left, quota }) => full || left < NEARLY_FULL * quota);
  const full = short.filter((disk) => disk.full);
  const writesRefused =
    disks.find(({ isLeader }) => isLeader)?.writesRefused ??
    (full.some(({ isLeader }) => isLeader) || full.length >= voters / 2);
  if (short.length === 0 && !writesRefused) return null;
  const lines = short.map(({ id, used, quota, left, full }) => {
    const sizes = `${sizeText(used)} of ${sizeText(quota)} used`;
    const cause = used + left + 1 < FOR_VALUES * quota ? "; limited by the file system" : "";
    return full
      ? `${id} is full: ${sizes}${cause}.`
      : `${id} is nearly full: ${sizes}, ${sizeText(left)} left${cause}.`;
  });
  const outlook = nodes.some(({ isLeader }) => isLeader)
    ? "Writes are still accepted."
    : "Writes are rejected when the leader or a majority is full.";
  const title = writesRefused
    ? "Storage is full. Writes are rejected; reads and deletes still work."
    : `Space is running out. ${outlook}`;
  return { writesRefused, title, lines: [...lines, ADVICE] };
}

function completed(disk: DiskStatus): DiskStatus & { readonly left: number; readonly full: boolean } {
  const left = disk.left ?? Math.max(0, FOR_VALUES * disk.quota - disk.used);
  return { ...disk, left, full: disk.full ?? left === 0 };
}

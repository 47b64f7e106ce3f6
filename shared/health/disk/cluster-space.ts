import type { PeerDirectory } from "../../membership/discovery/peer-directory.ts";
import { quorumValue, withoutOpenSlots } from "../../raft/quorum.ts";
import type { NodeId } from "../../raft/types.ts";
import type { RaftReader } from "../../replica/core.ts";
import type { DiskQuota } from "../../replica/disk/disk-quota.ts";
import type { PeerWatch } from "../peers/peer-watch.ts";

interface SpaceParts {
  readonly directory: PeerDirectory;
  readonly diskQuota: DiskQuota;
  readonly id: NodeId;
  readonly raft: RaftReader;
  readonly watch: PeerWatch;
}

/** Which members have disk space for new values. */
export class ClusterSpace {
  readonly #parts: SpaceParts;

  constructor(parts: SpaceParts) {
    this.#parts = parts;
  }

  /** Whether this node or any peer has reported a full disk. */
  get isAnyFull(): boolean {
    const { directory, diskQuota } = this.#parts;
    return diskQuota.isFull || directory.known.reports.isAnyFull;
  }

  /** An unreachable member counts as having no space, because writes then depend on the reachable members. */
  readonly majorityHasSpace = (): boolean => {
    const { directory, diskQuota, raft } = this.#parts;
    const { known } = directory;
    const isVoterFull =
      known.reports.isAnyFull && known.memberIds().some((id) => known.reports.get(id)?.diskFull);
    if (!(isVoterFull || diskQuota.isFull) || raft.configuration === null) return true;
    // The quorum's value is 1 exactly if a majority has space.
    return quorumValue(withoutOpenSlots(raft.configuration), (id) => (this.#hasSpace(id) ? 1 : 0), 0) > 0;
  };

  /** Another member with disk space that could lead; undefined if no majority has space. */
  memberWithSpace(): NodeId | undefined {
    if (!this.majorityHasSpace()) return undefined;
    const { directory, id: self } = this.#parts;
    return directory.known.memberIds().find((id) => id !== self && this.#hasSpace(id));
  }

  #hasSpace(id: NodeId): boolean {
    const { directory, diskQuota, id: self, watch } = this.#parts;
    if (id === self) return !diskQuota.isFull;
    return !directory.known.reports.get(id)?.diskFull && watch.canReach(id);
  }
}

import type { Introduction } from "../../peers/wire/exchange.ts";
import { FIRST_CLUSTER_VERSION } from "../../raft/cluster-version.ts";
import type { NodeId } from "../../raft/types.ts";

/** What a peer last reported about itself. A missing field is unknown, or the peer's release does not send it. */
interface PeerReport extends Pick<Introduction, "storeId"> {
  readonly run?: string | undefined;
  readonly release?: string | undefined;
  readonly stateMachineVersion?: number | undefined;
  level?: number | undefined;
  readonly extraLevel?: number | undefined;
  diskFull?: boolean | undefined;
}

/** The last report of each identified peer. A new fact about a peer belongs here, so that it is forgotten with the peer. */
export class PeerReports extends Map<NodeId, PeerReport> {
  /** Copies single fields, because `peer` may be a whole RPC with its entries. */
  record(peer: Introduction): void {
    const {
      storeId,
      run,
      release,
      stateMachineVersion,
      level = FIRST_CLUSTER_VERSION,
      extraLevel,
      diskFull,
    } = peer;
    this.set(peer.id, {
      storeId,
      run,
      release,
      stateMachineVersion,
      level,
      extraLevel,
      diskFull,
    });
  }

  get isAnyFull(): boolean {
    for (const { diskFull } of this.values()) if (diskFull) return true;
    return false;
  }

  forgetFullDisks(): void {
    for (const report of this.values()) report.diskFull = undefined;
  }
}

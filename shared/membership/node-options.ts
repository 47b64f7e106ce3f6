import type { JoinOptions } from "../peers/wire/exchange.ts";
import type { Configuration, LogIndex } from "../raft/types.ts";
import type { ReplicaOptions } from "../replica/options.ts";
import type { AutoJoin } from "./auto-join.ts";

/** How a node with an empty log gets into a cluster (docs/internals/bootstrap.md). */
export type Start =
  /** It forms a new cluster with its listed peers. With `joins`, it asks to join if they have formed one without it. */
  | { readonly type: "bootstrap"; readonly joins?: JoinOptions | undefined }
  /** It asks to join the cluster of its listed peers, and waits until they have one. */
  | { readonly type: "join"; readonly joins: JoinOptions }
  /** The host decides whether it bootstraps, joins or waits. */
  | { readonly type: "auto-join"; readonly createSurveyor: AutoJoin }
  /**
   * It is a member of a Durable Object group. Each member writes `configuration` as its first log entry and treats it as
   * committed, so no peer discovery is needed. A majority must use the same `index` for that entry. Default: 1.
   */
  | { readonly type: "group"; readonly configuration: Configuration; readonly index?: LogIndex };

/** The options of a node: those of its replica, and how it finds its cluster. */
export interface NodeOptions extends ReplicaOptions {
  /** The URL at which peers reach this node, or null to use the URL in their peer lists. */
  readonly advertise: string | null;
  /**
   * Returns a best guess of this node's own URL. It is used until a peer's RPC shows at which URL the peer reached this
   * node. Called after the node has started.
   */
  readonly fallbackAddress: () => string;
  /** If true, all members use TLS only. An http:// address, in the peer list or in the log, is treated as https://. */
  readonly tlsOnly?: boolean | undefined;
  /**
   * Returns the address at which peers try to reach this node if the configured address fails. It is a base URL, or `:PORT`
   * on the machine that this node's RPCs come from. Called after the node has started. If absent, the node announces no
   * address.
   */
  readonly announcedAddress?: () => string | undefined;
  /** Alternatives to `announcedAddress`. A leader tries them in order if a joining node does not respond at `announcedAddress`. */
  readonly otherAddresses?: (() => readonly string[]) | undefined;
  /** Default: `bootstrap`. */
  readonly start?: Start | undefined;
  /**
   * @internal While this returns true, the node bootstraps and keeps a cluster at the first cluster version, as in old data.
   */
  readonly keepsFirstClusterVersion?: (() => boolean) | undefined;
}

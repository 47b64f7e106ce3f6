import type { CredentialText } from "../shared/http/access/credentials.ts";
import type { OwnRoutes } from "../shared/http/handler-options.ts";
import type { HostFacts } from "../shared/http/observe/observe-reply.ts";
import type { RaftNode } from "../shared/node/node.ts";
import type { JoinOptions } from "../shared/peers/wire/exchange.ts";
import type { ElectionPriority } from "../shared/raft/core.ts";
import type { Timings } from "../shared/replica/defaults.ts";
import type { EntryCounter, NodeEventSink } from "../shared/replica/observe/events.ts";
import type { ListedPeer } from "../shared/replica/options.ts";
import type { StateMachine } from "../shared/replica/state-machine/state-machine.ts";
import type { NodeAudit } from "./http/node-audit.ts";
import type { NodeTls } from "./tls/node-tls.ts";

/** A node's validated settings. They come from flags (cli/node/process-settings.ts) or from start-node-options.ts. */
export interface NodeSettings {
  readonly id: string;
  /** The port to listen on, or 0 for any free port. */
  readonly port: number;
  /** A second port, on which the Raft routes are closed. null: clients use the same port. 0: any free port. */
  readonly clientPort: number | null;
  /** Name or address of the interface to listen on. */
  readonly host: string;
  /** True without tokens, unless the node was opened. It then serves only its own machine and its peers (http/protection.ts). */
  readonly isProtected?: boolean | undefined;
  /** A warning about the settings, which is logged after the start line. */
  readonly warning?: string | undefined;
  /** The other nodes. Empty for a single-node cluster. */
  readonly peers: readonly ListedPeer[];
  /** How the node joins the cluster of `peers`. If null, a new node bootstraps a cluster with them. */
  readonly joins: JoinOptions | null;
  /**
   * If set, the node decides by itself whether to bootstrap or join a cluster. `isListed` is true if the peer list includes
   * this node.
   */
  readonly autoJoin?: { readonly isListed: boolean } | undefined;
  /** A deployment tool has restored a backup only on this node, and starts the nodes of `peers` so that they join it. */
  readonly startsRestored?: boolean | undefined;
  readonly dataDirectory: string;
  /** The size limit of the node's data in bytes, or null for the size of its file system. */
  readonly quota: number | null;
  /** Where the node records what it does, for `raft-lite verify`; null: nowhere. */
  readonly traceDirectory: string | null;
  /** The base URL at which other nodes reach this node. It overrides this node's address in their peer lists. */
  readonly advertise: string | null;
  readonly timings: Timings;
  /** While this node leads, the cluster quiesces after this much idle time. 0 means never. */
  readonly quiesceAfterMs: number;
  readonly electionPriority: ElectionPriority;
  /** The credential that protects the Raft routes between nodes. */
  readonly secret: CredentialText | null;
  /** The credential that protects the client routes. */
  readonly token: CredentialText | null;
  /** @internal Hidden because the package's public types must not depend on Node's types. */
  readonly tls?: NodeTls | undefined;
  /** The origins of other sites whose pages may send requests to this node. */
  readonly allowOrigins: readonly string[];
  /** Host names under which browsers may reach this node, in addition to those that members advertise. */
  readonly hostNames: readonly string[];
}

/** The state machine, and the callbacks for the node's events. */
export interface NodeParts {
  readonly stateMachine: StateMachine;
  /** Creates the program's additional HTTP routes. */
  readonly fetch?: ((node: RaftNode) => OwnRoutes) | undefined;
  /** See `NodeOptions.alarm`. */
  readonly alarm?: ((node: RaftNode) => unknown) | undefined;
  /** @internal */
  readonly auditLog?: NodeAudit | undefined;
  /** Facts about the process, shown on the status page. */
  readonly facts?: HostFacts;
  readonly onEvent: NodeEventSink;
  readonly countEntries?: EntryCounter | undefined;
  /** The node cannot continue, and its state in memory is unreliable. The callback should end the process. */
  readonly onFatal: (error: unknown) => void;
  /** Called when a node with `joins` has reached its final role as a member, in this start or an earlier one. */
  readonly onMember?: (() => void) | undefined;
  /**
   * Called at most once, if the node was bootstrapped as a single-node cluster but is now apparently meant to have peers: it
   * has a peer list, or appears in another node's list. A peer list alone adds no members to an existing cluster.
   */
  readonly onAlone?: (() => void) | undefined;
  /** Called every few seconds while the node reads its data, before it serves. */
  readonly onSlowStart?: ((message: string) => void) | undefined;
  /**
   * Returns advice on how a node with existing data can start afresh, or null if no advice is safe. `peers` are the other
   * members' addresses.
   */
  readonly resetAdvice?: ((peers: readonly string[]) => string | null) | undefined;
  /** Formats a `raft-lite` command that the node suggests to the operator. */
  readonly commandLine?: ((words: readonly string[]) => string) | undefined;
  /** Called for an unexpected error in a route. The client has received a generic error response. */
  readonly onRequestError?: ((error: unknown) => void) | undefined;
}

import type { Histories, Introduction, JoinOptions } from "../../peers/wire/exchange.ts";
import { AUTOMATIC_CLUSTER_VERSION, CLUSTER_VERSION_WITH_EXPIRY } from "../../raft/cluster-version.ts";
import type { NodeId } from "../../raft/types.ts";
import { RELEASE } from "../../release.ts";

/**
 * A node learns its own address from the address at which peers contact it. It remembers that address for at most this many
 * senders that it has not identified yet. No peer list is longer.
 */
const MAX_UNKNOWN_SENDERS = 32;

export interface SelfOptions {
  readonly id: NodeId;
  readonly storeId: string;
  /** The value of `--advertise`. It takes precedence over an address learned from peers. */
  readonly advertise: string | null;
  /** Returns the address to assume for this node until it has learned one from a peer. */
  readonly fallbackAddress: () => string;
  /** Returns the address that this node announces in `Introduction.address`. */
  readonly announcedAddress?: (() => string | undefined) | undefined;
  /** See `Introduction.otherAddresses`. */
  readonly otherAddresses?: (() => readonly string[]) | undefined;
  /** The id of this incarnation. */
  readonly run?: string;
  /**
   * Returns the log positions and incarnations that this node sends to its peers, so that they can detect rolled-back
   * storage. Returns the same object until they change.
   */
  readonly histories?: () => Histories;
  /** The version of this node's state machine. Default: 1. */
  readonly stateMachineVersion?: number;
  /** The highest cluster version that this node's state machine supports. */
  readonly knownClusterVersion?: number;
  /** Whether this node has no disk space for new values. */
  readonly isFull?: () => boolean;
}

/** How this node introduces itself, and what it knows of its own address. */
export class SelfIntroduction {
  readonly #options: SelfOptions;
  #learnedAddress: string | null = null;
  #made: Introduction | null = null;
  #histories: Histories | undefined;
  /** The addresses at which not yet identified peers have contacted this node. */
  readonly #dialledBy = new Map<NodeId, string>();

  constructor(options: SelfOptions) {
    this.#options = options;
  }

  get advertisedAddress(): string {
    return this.#options.advertise ?? this.#learnedAddress ?? this.#options.fallbackAddress();
  }

  /**
   * This node's address for the configuration. An address that a peer has dialled is preferred, because `--advertise` may be
   * for clients only.
   */
  get peerAddress(): string {
    return this.#learnedAddress ?? this.likelyAddress;
  }

  /** This node's address for the member list: the advertised address, unless that is the clients' port. */
  get memberAddress(): string {
    const { advertise } = this.#options;
    return advertise === null || advertise === this.likelyAddress ? this.advertisedAddress : this.peerAddress;
  }

  /** Where peers should reach this node, by its own settings. */
  get likelyAddress(): string {
    const { announcedAddress, advertise, fallbackAddress } = this.#options;
    const announced = announcedAddress?.() ?? advertise;
    return announced === null || announced.startsWith(":") ? fallbackAddress() : announced;
  }

  /** Builds this node's introduction, and reuses it until a field changes. */
  make(
    version: number,
    clusterId: string | null,
    size: number | undefined,
    joins: JoinOptions | undefined,
    generation: number,
  ): Introduction {
    const address = this.#options.announcedAddress?.();
    const histories = this.#options.histories?.();
    const diskFull = this.#options.isFull?.() === true || undefined;
    const made = this.#made;
    if (
      made?.version === version &&
      made.clusterId === clusterId &&
      made.size === size &&
      made.joins === joins &&
      (made.generation ?? 0) === generation &&
      made.address === address &&
      made.diskFull === diskFull &&
      this.#histories === histories
    )
      return made;
    this.#histories = histories;
    const {
      id,
      storeId,
      run,
      stateMachineVersion = 1,
      knownClusterVersion = AUTOMATIC_CLUSTER_VERSION,
    } = this.#options;
    const otherAddresses = (joins && this.#options.otherAddresses?.()) ?? [];
    this.#made = {
      version,
      // Peers read `level` as all cluster versions up to it, and would raise a cluster with a store to an object's
      // cluster version.
      ...(knownClusterVersion >= CLUSTER_VERSION_WITH_EXPIRY
        ? { level: AUTOMATIC_CLUSTER_VERSION, extraLevel: knownClusterVersion }
        : { level: knownClusterVersion }),
      release: RELEASE,
      ...(stateMachineVersion > 1 && { stateMachineVersion }),
      clusterId,
      id,
      storeId,
      ...(size !== undefined && { size }),
      ...(joins !== undefined && { joins }),
      ...(address !== undefined && { address }),
      ...(otherAddresses.length > 0 && { otherAddresses }),
      ...(generation > 0 && { generation }),
      ...(run !== undefined && { run }),
      ...(diskFull && { diskFull }),
      ...histories,
    };
    return this.#made;
  }

  /**
   * Learns this node's own address from an RPC that `peer` sent to `address`. An unknown sender is not trusted, so its
   * `address` is set aside until the sender has been identified.
   */
  recordDialled(peer: NodeId, address: string, isKnown: () => boolean): void {
    if (this.#learnedAddress !== null || !URL.canParse(address)) return;
    if (isKnown()) this.#learnedAddress = address;
    else if (this.#dialledBy.size < MAX_UNKNOWN_SENDERS) this.#dialledBy.set(peer, address);
  }

  /** Adopts the address at which `peer` dialled this node, now that `peer` is identified. */
  recordFound(peer: NodeId): void {
    this.#learnedAddress ??= this.#dialledBy.get(peer) ?? null;
  }
}

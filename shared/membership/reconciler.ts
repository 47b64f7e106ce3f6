import { RaftLiteError } from "../errors.ts";
import type { NodeId } from "../raft/types.ts";
import type { CoreRequests, RaftReader } from "../replica/core.ts";
import type { EventHandlers, Service } from "../replica/services.ts";
import type { LogStore } from "../storage/log-store.ts";
import type { JoinRequests } from "./discovery/join-requests.ts";
import type { PeerDirectory } from "./discovery/peer-directory.ts";
import { FOREIGN_CLUSTER } from "./identity/peer-refusals.ts";
import type { NodeOptions } from "./node-options.ts";

interface ReconcilerParts {
  readonly core: CoreRequests;
  readonly directory: PeerDirectory;
  readonly id: NodeId;
  readonly joinRequests: JoinRequests;
  readonly log: LogStore;
  readonly options: NodeOptions;
  readonly raft: RaftReader;
}

/**
 * Brings the core's configuration in line with what the directory knows. While the log has no configuration, that is a
 * provisional one. Later, a leader fills unclaimed voter slots, adds joining nodes and raises versions.
 */
export class Reconciler implements Service {
  readonly pollAt: number = Number.NEGATIVE_INFINITY;
  readonly on: EventHandlers = {
    LevelRequest: (request, now) => {
      this.#parts.directory.versions.request(request, now);
      this.#parts.core.hurryRaise(now);
    },
  };
  readonly #parts: ReconcilerParts;
  readonly #discoveryDone = Promise.withResolvers<void>();
  /** True until a joining node with existing data has checked that this data belongs to the cluster that it was told to join. */
  #checksCluster: boolean;
  /** The provisional configuration that the core has, as JSON. */
  #provisional = "";

  constructor(parts: ReconcilerParts) {
    this.#parts = parts;
    this.#checksCluster = parts.options.start?.type === "join" && parts.log.clusterId !== null;
  }

  get discoveryDone(): Promise<void> {
    return this.#discoveryDone.promise;
  }

  poll(now: number): void {
    const { directory, raft } = this.#parts;
    if (this.#checksCluster) this.#checkCluster();
    if (raft.configurationIndex === 0) this.#offerProvisional(now);
    else if (raft.role === "Leader") this.#changeConfiguration(now);
    if (!directory.discovery.isDiscovering) this.#discoveryDone.resolve();
  }

  #offerProvisional(now: number): void {
    const { core, directory, options } = this.#parts;
    const configuration = directory.bootstrap.provisional();
    const json = JSON.stringify(configuration);
    if (json === this.#provisional) return;
    this.#provisional = json;
    core.setProvisional(configuration, now);
    if (configuration === null && options.start?.type === "auto-join") core.withdraw(now);
  }

  #changeConfiguration(now: number): void {
    const { core, directory, joinRequests } = this.#parts;
    const member = directory.bootstrap.claimant();
    if (member) core.claimSlot(member, now);
    joinRequests.poll(now);
    for (const raise of directory.versions.next(now)) core.raiseClusterVersion(raise, now);
    for (const raise of directory.versions.nextStateMachineVersions(now))
      core.raiseStateMachineVersion(raise, now);
  }

  /** Throws `foreign-cluster` if this node was started to join another cluster than that of its data. */
  #checkCluster(): void {
    const { directory, id } = this.#parts;
    const check = directory.problems.checkCluster();
    if (check.verdict === "pending") return;
    // Stop checking after the first result. Otherwise a node of another cluster that later gets a member's address would
    // make this node fail. A node without peers keeps checking, because no member can confirm its cluster.
    this.#checksCluster = directory.known.peers().length === 0;
    if (check.verdict === "passed") return;
    const advice =
      "To join that cluster, start the node with an empty data directory. To keep it in its current cluster, omit --join";
    const message = `node ${id} cannot join: its data belongs to cluster ${directory.clusterId}, but the node at ${check.address} is in a different cluster. ${advice}`;
    throw new RaftLiteError(FOREIGN_CLUSTER, message);
  }
}

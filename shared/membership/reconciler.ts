import { RaftLiteError } from "../errors.ts";
import { FIRST_CLUSTER_VERSION } from "../raft/cluster-version.ts";
import type { NodeId } from "../raft/types.ts";
import type { CoreRequests, RaftReader } from "../replica/core.ts";
import type { LogStore } from "../storage/log-store.ts";
import { hasOpenSlot } from "./admission/checks.ts";
import type { Applicants } from "./discovery/applicants.ts";
import type { OutdatedAddresses } from "./discovery/member-addresses.ts";
import type { PeerDirectory } from "./discovery/peer-directory.ts";
import { FOREIGN_CLUSTER } from "./identity/peer-refusals.ts";
import type { NodeOptions } from "./node-options.ts";

interface ReconcilerParts {
  readonly applicants: Applicants;
  readonly core: CoreRequests;
  readonly directory: PeerDirectory;
  readonly id: NodeId;
  readonly log: LogStore;
  readonly options: NodeOptions;
  readonly outdatedAddresses: OutdatedAddresses;
  readonly raft: RaftReader;
}

/**
 * Brings the core's configuration in line with what the directory knows. While the log has no configuration, that is a
 * provisional one. Later, a leader fills unclaimed voter slots, adds joining nodes, stores new addresses and raises
 * versions.
 */
export class Reconciler {
  readonly #parts: ReconcilerParts;
  readonly #discoveryDone = Promise.withResolvers<void>();
  /** Whether this node was started with existing data and `--join`, and `#checkCluster` has not finished. */
  #mustCheckCluster: boolean;
  /** The provisional configuration that the core has, as JSON. */
  #provisional = "";

  constructor(parts: ReconcilerParts) {
    this.#parts = parts;
    this.#mustCheckCluster = parts.options.start?.type === "join" && parts.log.clusterId !== null;
  }

  get discoveryDone(): Promise<void> {
    return this.#discoveryDone.promise;
  }

  /** Whether `reconcile` has nothing left to request. Until then it must run in every turn, because the core may decline. */
  isSettled(now: number): boolean {
    const { applicants, directory, outdatedAddresses, raft } = this.#parts;
    if (this.#mustCheckCluster || raft.configurationIndex === 0) return false;
    if (raft.role !== "Leader") return true;
    return (
      !hasOpenSlot(raft.configuration) &&
      !applicants.isAnyConfirmed(now) &&
      outdatedAddresses.isSettled &&
      directory.versions.isSettled(now)
    );
  }

  reconcile(now: number): void {
    const { directory, raft } = this.#parts;
    if (this.#mustCheckCluster) this.#checkCluster();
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
    // Auto-join has taken back its permission to bootstrap, so a campaign that has begun must end too.
    if (configuration === null && options.start?.type === "auto-join") core.withdraw(now);
  }

  #changeConfiguration(now: number): void {
    const { applicants, core, directory } = this.#parts;
    const member = directory.bootstrap.claimant();
    if (member) core.claimSlot(member, now);
    applicants.advance(now);
    this.#storeNewAddress(now);
    for (const raise of directory.versions.next(now)) core.raiseClusterVersion(raise, now);
    for (const raise of directory.versions.nextStateMachineVersions(now))
      core.raiseStateMachineVersion(raise, now);
  }

  #storeNewAddress(now: number): void {
    const { core, directory, outdatedAddresses, raft } = this.#parts;
    // A new address is not worth waking the cluster for. At the first cluster version, the configuration cannot be changed.
    if (raft.quiet || directory.versions.inForce === FIRST_CLUSTER_VERSION) return;
    const moved = outdatedAddresses.next(raft.configuration!, now);
    if (moved !== undefined) core.setAddress(moved, now);
    else if (outdatedAddresses.hasPendingAddressCheck) core.stayAwake(now);
  }

  /** Throws `foreign-cluster` if this node was started to join another cluster than that of its data. */
  #checkCluster(): void {
    const { directory, id } = this.#parts;
    const check = directory.problems.checkCluster();
    if (check.verdict === "pending") return;
    // Stop checking after the first result. Otherwise a node of another cluster that later gets a member's address would
    // make this node fail. A node without peers keeps checking, because no member can confirm its cluster.
    this.#mustCheckCluster = directory.known.peers().length === 0;
    if (check.verdict === "passed") return;
    const advice =
      "To join that cluster, start the node with an empty data directory. To keep it in its current cluster, omit --join";
    const message = `node ${id} cannot join: its data belongs to cluster ${directory.clusterId}, but the node at ${check.address} is in a different cluster. ${advice}`;
    throw new RaftLiteError(FOREIGN_CLUSTER, message);
  }
}

import { RaftLiteError } from "../errors.ts";
import { CommitWatch } from "../health/peers/commit-watch.ts";
import { MajorityWatch } from "../health/peers/majority-watch.ts";
import { PeerHealth } from "../health/peers/peer-health.ts";
import type { Surveyor } from "../membership/auto-join.ts";
import { JoinRequests } from "../membership/discovery/join-requests.ts";
import { PeerAdmission } from "../membership/discovery/peer-admission.ts";
import { PeerDirectory } from "../membership/discovery/peer-directory.ts";
import { DivergenceDetector } from "../membership/identity/divergence-detector.ts";
import { GROUP_ADVICE } from "../membership/identity/out-text.ts";
import { FOREIGN_CLUSTER } from "../membership/identity/peer-refusals.ts";
import { RollbackDetector } from "../membership/identity/rollback-detector.ts";
import type { RpcsInFlight } from "../peers/rpc-client.ts";
import { RpcClient } from "../peers/rpc-client.ts";
import { RpcServer } from "../peers/rpc-server.ts";
import { unacknowledged } from "../peers/unacknowledged.ts";
import { quorumValue, withoutOpenSlots } from "../raft/quorum.ts";
import type { NodeId } from "../raft/types.ts";
import type { NodeContext, Uses } from "../replica/node-context.ts";
import { mintId } from "../replica/ports.ts";
import { damaged } from "../storage/entry-row.ts";

/** What a node knows of its peers, and its exchanges with them. */
export class Peers {
  readonly directory: PeerDirectory;
  readonly rollbackDetector: RollbackDetector;
  readonly divergence: DivergenceDetector;
  readonly health: PeerHealth;
  readonly majority: MajorityWatch;
  readonly commits: CommitWatch;
  readonly joinRequests: JoinRequests;
  readonly rpc: RpcClient;
  readonly rpcServer: RpcServer;
  /** Queries the nodes in the peer list for auto-join. Null without auto-join, and once this node has a cluster. */
  surveyor: Surveyor | null = null;
  /** When `followSurvey` is due. */
  surveyAt: number = Number.POSITIVE_INFINITY;
  readonly #context: Uses<"id" | "options" | "raft" | "diskQuota">;
  /** True until a joining node with existing data has checked that this data belongs to the cluster that it was told to join. */
  #checksCluster: boolean;

  constructor(context: NodeContext, inFlight: RpcsInFlight) {
    this.#context = context;
    this.#checksCluster = context.options.start?.type === "join" && context.log.clusterId !== null;
    const rollbackDetector = new RollbackDetector(context);
    const directory = createDirectory(context, rollbackDetector);
    const health = new PeerHealth(context, directory.known);
    const commits = new CommitWatch(context, directory.known, health);
    this.rollbackDetector = rollbackDetector;
    this.directory = directory;
    this.health = health;
    this.commits = commits;
    this.majority = new MajorityWatch(context, directory, health, rollbackDetector);
    this.joinRequests = new JoinRequests(context, directory, (address, storeId) =>
      this.rpc.probe(address, storeId),
    );
    const admission = new PeerAdmission(context, directory, rollbackDetector, this.joinRequests, () =>
      this.rpc.dialing.askSoon(),
    );
    this.rpc = new RpcClient(
      context,
      { directory, admission, health, commits, rollbackDetector, inFlight },
      (message) => unacknowledged(context, this.divergence, message),
    );
    this.rpcServer = new RpcServer(context, directory, admission, this.rpc, commits);
    this.divergence = new DivergenceDetector(context, this.rollbackDetector, (message) =>
      this.rpc.post(message, false),
    );
    const { start, host } = context.options;
    if (start?.type !== "auto-join") return;
    directory.setPlan(null);
    if (directory.clusterId !== null) return;
    this.surveyor = start.createSurveyor({
      addresses: directory.known.list.others.map(({ address }) => address),
      timeoutMs: 2 * this.rpc.rpcTimeoutMs,
      host,
      introduction: () => directory.introduction(),
      schedule: () => context.schedule(),
      notify: (message) => context.reporter.report({ type: "notice", message }),
    });
  }

  /**
   * Carries out auto-join's current decision: to bootstrap a cluster, to join one or to wait. Once this node's log has a
   * cluster configuration, auto-join is no longer consulted.
   */
  followSurvey(surveyor: Surveyor, now: number): void {
    const { directory } = this;
    const plan = directory.known.configuration === null ? surveyor.poll(now) : null;
    if (plan !== directory.bootstrap.plan) this.rpc.dialing.askSoon();
    directory.setPlan(plan);
    this.surveyAt = plan === null ? Number.POSITIVE_INFINITY : surveyor.pollAt;
    if (plan !== null) this.#context.raft.step({ type: "stay-awake" }, now);
    else if (directory.clusterId !== null) this.surveyor = null;
  }

  dropCaches(): void {
    this.rpcServer.dropCaches();
    this.rpc.dropCaches();
  }

  /** Stops sending RPCs, and sends pending replies with the messages that they have so far. */
  close(): void {
    this.rpc.close();
    this.rpcServer.close();
  }

  /** Throws `foreign-cluster` if this node was started to join another cluster than that of its data. */
  checkCluster(): void {
    if (!this.#checksCluster) return;
    const check = this.directory.problems.checkCluster();
    if (check.verdict === "pending") return;
    // Stop checking after the first result. Otherwise a node of another cluster that later gets a member's address would
    // make this node fail. A node without peers keeps checking, because no member can confirm its cluster.
    this.#checksCluster = this.directory.known.peers().length === 0;
    if (check.verdict === "passed") return;
    const advice =
      "To join that cluster, start the node with an empty data directory. To keep it in its current cluster, omit --join";
    const message = `node ${this.#context.id} cannot join: its data belongs to cluster ${this.directory.clusterId}, but the node at ${check.address} is in a different cluster. ${advice}`;
    throw new RaftLiteError(FOREIGN_CLUSTER, message);
  }

  /**
   * Whether a majority of the voters has disk space for new values. An unreachable member counts as having no space, because
   * writes then depend on the reachable members.
   */
  majorityHasSpace(): boolean {
    const { configuration } = this.#context.raft;
    const { known } = this.directory;
    const isVoterFull =
      known.reports.isAnyFull && known.memberIds().some((id) => known.reports.get(id)?.diskFull);
    if (configuration === null || !(isVoterFull || this.#context.diskQuota.isFull)) return true;
    return quorumValue(withoutOpenSlots(configuration), (id) => (this.#hasSpace(id) ? 1 : 0), 0) > 0;
  }

  /** Another member with disk space that could lead; undefined if no majority has space. */
  memberWithSpace(): NodeId | undefined {
    if (!this.majorityHasSpace()) return undefined;
    return this.directory.known.memberIds().find((id) => id !== this.#context.id && this.#hasSpace(id));
  }

  #hasSpace(id: NodeId): boolean {
    if (id === this.#context.id) return !this.#context.diskQuota.isFull;
    return !this.directory.known.reports.get(id)?.diskFull && this.canReach(id);
  }

  /** Whether the last RPC to this member succeeded. */
  canReach(id: NodeId): boolean {
    const address = this.directory.known.addressOf(id);
    return address !== null && this.health.answersAt(address);
  }

  /** Describes in one line which other members of a group are quarantined or unreachable. Null if none is, and outside a group. */
  absentMembers(): string | null {
    if (this.#context.options.start?.type !== "group") return null;
    const notes = this.directory.known.peers().flatMap(({ id, address }) => {
      if (id !== null && this.rollbackDetector.isQuarantined(id))
        return `member ${id} is excluded: its log is incomplete or has diverged. ${GROUP_ADVICE}`;
      return this.health.answersAt(address) ? [] : `member ${id} ${this.health.problemAt(address)}`;
    });
    return notes.length === 0 ? null : notes.join("; ");
  }
}

/** The leader counts as gone after this many election timeouts without contact, because it would have been replaced by then. */
const MAX_TIMEOUTS_WITHOUT_LEADER = 3;

function hasLeader({ raft, clock }: Uses<"raft" | "clock">): boolean {
  const contactAt = raft.contactAt();
  return (
    contactAt !== null && contactAt + MAX_TIMEOUTS_WITHOUT_LEADER * raft.electionTimeoutMs() > clock.now()
  );
}

function createDirectory(context: NodeContext, rollbackDetector: RollbackDetector): PeerDirectory {
  const { options, log, incarnations, diskQuota } = context;
  // The cluster id is written together with the first applied entry, so it must exist if any entry was applied.
  if (log.applied > 0 && log.clusterId === null) throw damaged("meta", "key=clusterId", "the row is missing");
  const { id, peers, advertise, fallbackAddress, announcedAddress, host } = options;
  const directory = new PeerDirectory({
    id,
    storeId: log.storeId,
    peers,
    advertise,
    tlsOnly: options.tlsOnly,
    keepsFirstClusterVersion: options.keepsFirstClusterVersion,
    // The members of a hibernating cluster cannot move, and every row that they write is billed.
    contactStore: context.lifecycle.losesMemory
      ? undefined
      : {
          contacts: context.peerRecords.contacts,
          save: (isUrgent) => rollbackDetector.saveContacts(isUrgent),
        },
    fallbackAddress,
    announcedAddress,
    otherAddresses: options.otherAddresses,
    candidateClusterId: mintId(host),
    clusterId: log.clusterId,
    run: incarnations.run,
    stateMachineVersion: options.stateMachine.version ?? 1,
    knownClusterVersion: context.kind.knownClusterVersion,
    histories: () => rollbackDetector.announcement(),
    isFull: () => diskQuota.isFull,
    start: options.start,
    hasLeader: () => hasLeader(context),
    dialsMembers: () => context.lifecycle.dialsMembers,
  });
  directory.setConfiguration(log.configurations.at(-1)?.configuration ?? null);
  // Load the peers' stored incarnation ids, which are still valid because Durable Objects keep them across restarts. A
  // forwarded command is addressed to the leader's incarnation, and may be sent before this node has heard from the leader.
  for (const member of context.lifecycle.keepsIncarnation ? directory.known.memberIds() : []) {
    const storeId = directory.known.storeIdOf(member)!;
    directory.known.reports.set(member, { storeId, run: context.peerRecords.stores.get(storeId)?.run });
  }
  const committed = context.raft.committedConfiguration;
  if (committed) directory.setCommitted(committed);
  return directory;
}

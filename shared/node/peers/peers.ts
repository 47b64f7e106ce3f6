import { RaftLiteError } from "../../errors.ts";
import { quorumValue, withoutOpenSlots } from "../../raft/quorum.ts";
import type { NodeId } from "../../raft/types.ts";
import { damaged } from "../../storage/entry-row.ts";
import type { NodeContext } from "../node-context.ts";
import { logProblem } from "../observe/log-problem.ts";
import { mintId } from "../ports.ts";
import { PeerDirectory } from "./discovery/peer-directory.ts";
import { FOREIGN_CLUSTER } from "./identity/peer-refusals.ts";
import { RollbackDetector } from "./identity/rollback-detector.ts";
import { CommitWatch } from "./transport/commit-watch.ts";
import { MajorityWatch } from "./transport/majority-watch.ts";
import { PeerHealth } from "./transport/peer-health.ts";
import { PeerRpc } from "./transport/peer-rpc.ts";

/** What a node knows of its peers, and its exchanges with them. */
export class Peers {
  readonly directory: PeerDirectory;
  readonly history: RollbackDetector;
  readonly reach: PeerHealth;
  readonly majority: MajorityWatch;
  readonly commits: CommitWatch;
  readonly exchanges: PeerRpc;
  readonly #context: NodeContext;
  /** The node was told to join, has data of a cluster, and does not know yet whether that is the same cluster. */
  #checksCluster: boolean;

  constructor(context: NodeContext) {
    this.#context = context;
    this.#checksCluster = context.options.neverFounds === true && context.log.clusterId !== null;
    this.history = new RollbackDetector(context);
    this.directory = createDirectory(context, this.history);
    this.reach = new PeerHealth(context, this.directory);
    this.majority = new MajorityWatch(context, this.directory, this.reach, this.history);
    this.commits = new CommitWatch(context, this.directory, this.reach);
    this.exchanges = new PeerRpc(context, this.directory, this.reach, this.history, this.commits);
  }

  /** Throws `foreign-cluster` if this node was told to join another cluster than that of its data. */
  checkCluster(): void {
    const foreign = this.#checksCluster ? this.directory.foreignCluster() : undefined;
    if (foreign === undefined) return;
    // Later another cluster may get the address of a member. A node that is alone has no member that could vouch for it.
    this.#checksCluster = this.directory.peers().length === 0;
    if (foreign === null) return;
    const advice =
      "To join that one, start the node with an empty data directory. To serve this one, leave out --join";
    const message = `node ${this.#context.id} cannot join: its data is of cluster ${this.directory.clusterId}, and the node at ${foreign} is of another. ${advice}`;
    throw new RaftLiteError(FOREIGN_CLUSTER, message);
  }

  /**
   * Whether a majority has room for new values. A member that cannot be called does not count: the cluster needs the
   * others, full or not.
   */
  majorityHasRoom(): boolean {
    const { configuration } = this.#context.raft;
    const { room } = this.#context;
    if (configuration === null || (this.directory.full.size === 0 && !room.isFull)) return true;
    return quorumValue(withoutOpenSlots(configuration), (id) => (this.#hasRoom(id) ? 1 : 0), 0) > 0;
  }

  /** Another member that could lead with room for new values; undefined where a majority has none. */
  memberWithRoom(): NodeId | undefined {
    if (!this.majorityHasRoom()) return undefined;
    return this.directory.memberIds().find((id) => id !== this.#context.id && this.#hasRoom(id));
  }

  #hasRoom(id: NodeId): boolean {
    if (id === this.#context.id) return !this.#context.room.isFull;
    return !this.directory.full.has(id) && this.canReach(id);
  }

  /** Whether the last call to this member succeeded. */
  canReach(id: NodeId): boolean {
    const address = this.directory.addressOf(id);
    return address !== null && this.reach.answersAt(address);
  }

  /** Why no leader is known, as far as this node can tell. */
  whyNoLeader(): string | null {
    return (
      this.history.problem ??
      logProblem(this.#context.view) ??
      this.directory.problem() ??
      this.majority.cause()
    );
  }
}

/** A leader that is silent for longer would have been replaced. */
const SILENT_TIMEOUTS = 3;

function hasLeader({ raft, clock }: NodeContext): boolean {
  const contactAt = raft.contactAt();
  return contactAt !== null && contactAt + SILENT_TIMEOUTS * raft.electionTimeoutMs() > clock.now();
}

function createDirectory(context: NodeContext, history: RollbackDetector): PeerDirectory {
  const { options, log, runs, room } = context;
  // The first entry that is applied binds the store, and both are written together.
  if (log.applied > 0 && log.clusterId === null) throw damaged("meta", "key=clusterId", "the row is missing");
  const { id, peers, advertise, fallbackAddress, announcedAddress, host } = options;
  const directory = new PeerDirectory({
    id,
    storeId: log.storeId,
    peers,
    advertise,
    tlsOnly: options.tlsOnly,
    fallbackAddress,
    announcedAddress,
    otherAddresses: options.otherAddresses,
    candidateClusterId: mintId(host),
    clusterId: log.clusterId,
    run: runs.run,
    stateMachineVersion: options.stateMachine.version ?? 1,
    histories: () => history.tell(),
    isFull: () => room.isFull,
    joins: options.joins,
    neverFounds: options.neverFounds,
    hasLeader: () => hasLeader(context),
  });
  directory.setConfiguration(log.configurations.at(-1)?.configuration ?? null);
  const committed = context.raft.committedConfiguration;
  if (committed) directory.setCommitted(committed);
  return directory;
}

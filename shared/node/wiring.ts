import { NodeConditions } from "../health/conditions.ts";
import { ClusterSpace } from "../health/disk/cluster-space.ts";
import { DiskWatch } from "../health/disk/disk-watch.ts";
import { MetricsReader } from "../health/metrics-reader.ts";
import { PeerWatch } from "../health/peers/peer-watch.ts";
import { StatusReader } from "../health/status-reader.ts";
import { MemberRequests } from "../membership/member-requests.ts";
import { Membership } from "../membership/membership.ts";
import type { NodeOptions } from "../membership/node-options.ts";
import { identityOf, mayReuseId } from "../membership/start.ts";
import { VersionGate } from "../membership/version-gate.ts";
import type { RpcsInFlight } from "../peers/rpc-client.ts";
import { RpcClient } from "../peers/rpc-client.ts";
import { RpcServer } from "../peers/rpc-server.ts";
import { checkUnclaimed } from "../replica/loop/claim-state-machine.ts";
import type { PeerFacts } from "../replica/neighbors.ts";
import { Replica } from "../replica/replica.ts";
import type { ReplicaState } from "../replica/state.ts";
import { createState } from "../replica/state.ts";
import { LogStore } from "../storage/log-store.ts";
import { runYielding } from "../util/run-steps.ts";

/** The rooms of one incarnation of a node. */
export class Rooms {
  readonly state: ReplicaState;
  readonly replica: Replica;
  readonly rpc: RpcClient;
  readonly rpcServer: RpcServer;
  readonly membership: Membership;
  readonly memberRequests: MemberRequests;
  readonly watch: PeerWatch;
  readonly conditions: NodeConditions;
  readonly status: StatusReader;
  readonly metrics: MetricsReader;

  /**
   * Opens the node's data, records a new incarnation, and connects the rooms. Throws what `LogStore.open` throws, before anything
   * is sent. `inFlight` is the same object in all incarnations of one node. For `restartFrom`, see `Replica`.
   */
  static async open(
    options: NodeOptions,
    inFlight: RpcsInFlight,
    restartFrom: (installSnapshot: () => void) => void,
  ): Promise<Rooms> {
    // `inFlight` outlives restarts from snapshots, so it also identifies the node that owns the state machine.
    checkUnclaimed(options.stateMachine, inFlight);
    const log = await runYielding(
      LogStore.opening(options.storage, identityOf(options)),
      options.whileOpening,
    );
    const rooms = new Rooms(createState(options, log, mayReuseId(options)), options, inFlight, restartFrom);
    await rooms.replica.open(inFlight);
    return rooms;
  }

  private constructor(
    state: ReplicaState,
    options: NodeOptions,
    inFlight: RpcsInFlight,
    restartFrom: (installSnapshot: () => void) => void,
  ) {
    const { services } = state;
    const rpc = new RpcClient({ ...state, inFlight });

    const membership = new Membership({ ...state, options, rpc });
    const { directory, divergence, gate, rollbackDetector } = membership;
    const known = { ...state, options, directory, divergence, rollbackDetector };

    const watch = services.attach(new PeerWatch({ ...known, gate, rpc }));
    const clusterSpace = new ClusterSpace({ ...known, watch });
    const conditions = new NodeConditions({ ...known, watch });
    services.attach(new DiskWatch({ ...known, clusterSpace }));

    rpc.connect(gate, watch);
    this.rpcServer = new RpcServer({ ...state, client: rpc, gate, observer: watch });

    const peerFacts: PeerFacts = {
      canReach: (id) => watch.canReach(id),
      hasFailures: (id) => watch.hasFailures(id),
      majorityHasSpace: clusterSpace.majorityHasSpace,
    };
    const asking = { ...known, availability: conditions, outbox: rpc, peerFacts };
    this.memberRequests = services.attach(new MemberRequests(asking));
    const replica = new Replica(state, {
      outbox: rpc,
      replies: this.rpcServer,
      members: membership,
      peerFacts,
      availability: conditions,
      createVersionHold: (requests) => services.attach(new VersionGate({ ...asking, ...requests })),
      restartFrom,
    });

    const { policy, reads, writer, writes } = replica;
    this.status = new StatusReader({ ...known, clusterSpace, conditions, watch });
    this.metrics = new MetricsReader({
      ...known,
      clusterSpace,
      policy,
      reads,
      writes,
      groupCommit: writer.groupCommit,
    });
    this.state = state;
    this.replica = replica;
    this.rpc = rpc;
    this.membership = membership;
    this.watch = watch;
    this.conditions = conditions;
  }

  /** Starts the loop, and whatever must follow its start. */
  start(): void {
    const { conditions, membership, replica, state } = this;
    if (!replica.start()) return;
    // A node whose join was interrupted must wake by itself, because the leader may not know of it.
    if (membership.directory.own.mustAskAgain) state.turns.wake();
    const message = conditions.firstOf(["restored-directory"])?.text;
    // Deferred, so that it follows the host's startup line.
    if (message) state.options.host.defer(() => state.reporter.report({ type: "notice", message }));
  }
}

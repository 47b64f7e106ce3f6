import { defaultLimits } from "../raft/core.ts";
import { hashText } from "../raft/encoding.ts";
import { Raft } from "../raft/raft.ts";
import { commitAtStart } from "../raft/start-commit.ts";
import type { NodeId } from "../raft/types.ts";
import { IncarnationHistory } from "../storage/incarnation-history.ts";
import type { LogStore } from "../storage/log-store.ts";
import { PeerRecords } from "../storage/peer-records.ts";
import { CoreRequests } from "./core.ts";
import { DiskQuota } from "./disk/disk-quota.ts";
import { SlowDisk } from "./disk/slow-disk.ts";
import { DurableView } from "./durable-view.ts";
import type { Lifecycle } from "./hibernation.ts";
import { lifecycleOf } from "./hibernation.ts";
import { KnownLeader } from "./known-leader.ts";
import { CatchUp } from "./log/catch-up.ts";
import { LogClock } from "./log/log-clock.ts";
import { LogTail } from "./log/log-tail.ts";
import { CpuWatch } from "./observe/cpu-watch.ts";
import { Load } from "./observe/load.ts";
import { NodeReporter } from "./observe/node-reporter.ts";
import type { ReplicaOptions } from "./options.ts";
import type { Clock } from "./ports.ts";
import { mintId } from "./ports.ts";
import { UndecidedCommands } from "./reads/undecided-commands.ts";
import { Services } from "./services.ts";
import type { ApplierHooks } from "./state-machine/applier.ts";
import { Applier } from "./state-machine/applier.ts";
import { Fitness } from "./state-machine/fitness.ts";
import type { MachineKind } from "./state-machine/kind.ts";
import { kindOf } from "./state-machine/kind.ts";
import { Turns } from "./turns.ts";

/**
 * How long a leader may delay sending a new commit index. A sequential client's next command arrives within this time, and
 * its AppendEntries carries the index. That saves half of the RPCs between nodes.
 */
const COMMIT_NOTICE_MS = 2;
/**
 * How long a leader may delay entries for a follower that the quorum does not need (raft/thrifty.ts). That follower then
 * gets about ten puts of a sequential client in one RPC.
 */
const THRIFTY_MS = 15;

/**
 * The ids of reads and RPCs include the node's boot number (its count of starts) modulo this value. A Durable Object may
 * start millions of times, so the full number could push the ids beyond 2^53.
 */
const BOOTS_IN_IDS = 2 ** 21;

/** The objects that hold a replica's state. The wiring hands each part of the node those that it names. */
export interface ReplicaState {
  readonly id: NodeId;
  readonly options: ReplicaOptions;
  readonly kind: MachineKind;
  readonly lifecycle: Lifecycle;
  /**
   * The number from which the ids of this node's reads and RPCs are derived. It changes with each start, so that a late
   * response from before a restart matches no new request.
   */
  readonly rpcBase: number;
  readonly clock: Clock;
  readonly turns: Turns;
  readonly services: Services;

  readonly raft: Raft;
  readonly core: CoreRequests;
  readonly durable: DurableView;
  readonly knownLeader: KnownLeader;

  readonly log: LogStore;
  readonly tail: LogTail;
  readonly logClock: LogClock;
  readonly incarnations: IncarnationHistory;
  readonly peerRecords: PeerRecords;
  readonly diskQuota: DiskQuota;

  readonly applier: Applier;
  readonly undecided: UndecidedCommands;
  readonly fitness: Fitness;
  readonly catchUp: CatchUp;

  readonly reporter: NodeReporter;
  readonly load: Load;
  readonly slowDisk: SlowDisk;
  readonly cpuWatch: CpuWatch;
}

/**
 * Records a new incarnation in the opened log, and restores the core from it. `mayReuseId`: the node may have taken over an
 * earlier member's id.
 */
export function createState(options: ReplicaOptions, log: LogStore, mayReuseId: boolean): ReplicaState {
  const { id, host, storage, stateMachine } = options;
  const { clock } = host;
  const lifecycle = lifecycleOf(options, log.configurations.at(-1)?.configuration ?? null);
  const incarnations = IncarnationHistory[lifecycle.keepsIncarnation ? "keep" : "begin"](
    storage,
    log.boot,
    mintId(host),
  );
  const services = new Services();
  const reporter = new NodeReporter(options, clock, stateMachine);
  const tail = new LogTail(log, options.tailBytes);
  const hooks: ApplierHooks = {
    fail: (error) => turns.fail(error),
    erasing: (index) => services.emit("erasing", index),
    cannotStore: (reason) => reporter.report({ type: "state-not-stored", reason }),
    cannotCopy: (reason) => reporter.report({ type: "tables-not-copied", reason }),
    warn: (warning) =>
      reporter.report({ type: "notice", message: `Warning: ${warning}`, isAboutProgram: true }),
  };
  const applier = new Applier(storage, stateMachine, log, tail, hooks, options);
  // The age of the idempotency keys loaded from storage is unknown, so keep them for a minimum time from now. A Durable
  // Object skips this: it may be evicted before that time ends at every start, and would then never forget an id.
  if (!options.isDurableObject) applier.dedup.calls.keepLoaded(clock.now());

  const peerRecords = PeerRecords.open(storage);
  // A stored problem means that this node is quarantined, for example after a rollback of its storage. It cannot serve
  // clients, so it must not resume as leader.
  const keepsLeader = options.resumesTerm !== false && peerRecords.problem === null;
  const raft = restoreRaft(options, log, lifecycle.hibernates, keepsLeader);
  const durable = new DurableView(raft, log);
  applier.commitTo(durable.view.commitIndex);

  const kind = kindOf(stateMachine);
  const load = new Load(clock);
  const turns = new Turns(host, raft, load);
  const undecided = services.attach(new UndecidedCommands(tail, () => applier.applied));
  return {
    id,
    options,
    kind,
    lifecycle,
    rpcBase: rpcBaseOf(log, mayReuseId),
    clock,
    turns,
    services,
    raft,
    core: new CoreRequests(raft),
    durable,
    knownLeader: new KnownLeader(raft, services),
    log,
    tail,
    logClock: new LogClock(clock, tail),
    incarnations,
    peerRecords,
    diskQuota: new DiskQuota(host.diskSpace),
    applier,
    undecided,
    fitness: services.attach(new Fitness({ applier, kind, raft, undecided })),
    catchUp: new CatchUp({ id, clock, log, tail, raft, durable, applier }),
    reporter,
    load,
    slowDisk: new SlowDisk({ options, clock, raft, reporter }),
    cpuWatch: new CpuWatch({ options, clock, raft, reporter }),
  };
}

/** Two members with one id both count their starts from 1, so the later one adds an offset. */
function rpcBaseOf({ boot, storeId }: LogStore, mayReuseId: boolean): number {
  const base = boot % BOOTS_IN_IDS;
  return mayReuseId ? base + BOOTS_IN_IDS + (hashText(storeId) % BOOTS_IN_IDS) : base;
}

function restoreRaft(
  { id, timings, host, ...options }: ReplicaOptions,
  log: LogStore,
  hibernates: boolean,
  keepsLeader: boolean,
): Raft {
  const settings = {
    ...defaultLimits,
    commitNoticeMs: COMMIT_NOTICE_MS,
    thriftyMs: THRIFTY_MS,
    ...options.limits,
    ...timings,
    electionPriority: options.electionPriority ?? "normal",
    id,
    storeId: log.storeId,
    hibernates,
  };
  const restored = {
    hardState: log.hardState,
    runs: log.runs,
    start: log.start.index,
    lastIndex: log.lastIndex,
    configurations: log.configurations,
    commitIndex: commitAtStart(log),
    // A node without a cluster never starts quiesced, because it has to find a cluster.
    quiet: (options.quiet === true || (hibernates && keepsLeader)) && log.clusterId !== null,
    leader: keepsLeader ? log.leader : undefined,
  };
  return Raft.restore(settings, restored, host.random32(), host.clock.now());
}

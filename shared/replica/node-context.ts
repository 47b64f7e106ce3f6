import type { NodeOptions } from "../membership/node-options.ts";
import { defaultLimits } from "../raft/core.ts";
import { hashText } from "../raft/encoding.ts";
import { Raft } from "../raft/raft.ts";
import { commitAtStart } from "../raft/start-commit.ts";
import type { LogIndex, NodeId, RaftEvent, RaftView } from "../raft/types.ts";
import type { IncarnationHistory } from "../storage/incarnation-history.ts";
import type { LogStore } from "../storage/log-store.ts";
import { PeerRecords } from "../storage/peer-records.ts";
import { DiskQuota } from "./disk/disk-quota.ts";
import { SlowDisk } from "./disk/slow-disk.ts";
import type { Lifecycle } from "./hibernation.ts";
import { lifecycleOf } from "./hibernation.ts";
import { CatchUp } from "./log/catch-up.ts";
import { clockWarning, LogClock } from "./log/log-clock.ts";
import { LogTail } from "./log/log-tail.ts";
import type { NodeMessage } from "./messages.ts";
import { CpuWatch } from "./observe/cpu-watch.ts";
import { NodeReporter } from "./observe/node-reporter.ts";
import type { Clock } from "./ports.ts";
import { Applier } from "./state-machine/applier.ts";
import type { MachineKind } from "./state-machine/kind.ts";
import { kindOf } from "./state-machine/kind.ts";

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

/** An RPC to a peer ended without a usable response. `neverArrived`: the peer received no part of the request. */
export interface RpcFailed {
  readonly type: "rpc-failed";
  readonly peer: NodeId;
  readonly messages: readonly NodeMessage[];
  readonly neverArrived: boolean;
  /**
   * Set if this RPC was pipelined behind another RPC that has already failed. The leader halves its message size after a
   * failure, and must count these failures as one.
   */
  readonly isSameLoss?: boolean;
  /** How long the RPC was in flight, if it timed out. */
  readonly timedOutAfterMs?: number;
}

/** A follower has reported in a reply that it cannot call this node, its leader. */
interface CannotCall {
  readonly type: "cannot-call";
  readonly peer: NodeId;
}

export type LoopEvent = RaftEvent | NodeMessage | RpcFailed | CannotCall;

/** The loop's callbacks: run one turn, or end the node. */
interface Loop {
  turn(): void;
  fail(error: unknown): void;
  /** See `ApplierHooks.erasing`. */
  erasing(index: LogIndex): void;
  /** See `GroupCommit.startedAt`. */
  syncStartedAt(): number | null;
}

/** A read-only view of the named `NodeContext` fields. Each component of the node declares its dependencies with this type. */
export type Uses<Name extends keyof NodeContext> = Readonly<Pick<NodeContext, Name>>;

/**
 * The state that the parts of a node share: the core, the log, the applier, and the event queue of the loop.
 * Only the loop (loop/node-loop.ts) keeps all of it. Every other part names what it `Uses`.
 */
export class NodeContext {
  readonly options: NodeOptions;
  readonly kind: MachineKind;
  readonly clock: Clock;
  readonly log: LogStore;
  readonly incarnations: IncarnationHistory;
  readonly peerRecords: PeerRecords;
  readonly reporter: NodeReporter;
  readonly tail: LogTail;
  readonly applier: Applier;
  readonly raft: Raft;
  readonly diskQuota: DiskQuota;
  readonly catchUp: CatchUp;
  readonly slowDisk: SlowDisk;
  readonly cpuWatch: CpuWatch;
  /** The total time that was spent on applying entries. */
  applyMs = 0;
  /** The longest time that a scheduled turn has waited for the host's other work, since the write queue last reset this. */
  longestTurnWaitMs = 0;
  /**
   * Whether the node hibernates or stays in memory. Changes when a Node process joins a cluster of Durable Objects. The Raft
   * instance keeps its old rules until the next start, which is safe.
   */
  lifecycle: Lifecycle;
  /**
   * The Raft state that would survive a crash. While a term or a vote is being written, it only drops what has ended, such as
   * this node's leadership.
   */
  view: RaftView;
  /** `draining`: pending client requests are answered, and new ones are refused. */
  state: "new" | "running" | "stopping" | "draining" | "stopped" | "failed" = "new";
  /**
   * The timestamp for all entries of this loop turn: `logTime` at the turn's start. Reading the clock for each entry could
   * make timestamps decrease along the log.
   */
  entryTime = 0;
  /** The wall clock at the last `logTime`, so at most a turn old. It spares the path of every write a reading of the clock. */
  lastWallTime = 0;
  readonly #logClock: LogClock;
  readonly #loop: Loop;
  #events: LoopEvent[] = [];
  #isScheduled = false;
  #waitsSince = 0;

  constructor(options: NodeOptions, log: LogStore, incarnations: IncarnationHistory, loop: Loop) {
    this.options = options;
    this.kind = kindOf(options.stateMachine);
    this.clock = options.host.clock;
    this.log = log;
    this.incarnations = incarnations;
    this.#loop = loop;
    this.reporter = new NodeReporter(options, this.clock, options.stateMachine);
    this.tail = new LogTail(log, options.tailBytes);
    this.#logClock = new LogClock(log.lastTime, this.clock.wallTime(), this.clock.now());
    const { storage, stateMachine } = options;
    this.applier = new Applier(
      storage,
      stateMachine,
      log,
      this.tail,
      {
        fail: (error) => this.fail(error),
        erasing: (index) => loop.erasing(index),
        cannotStore: (reason) => this.reporter.report({ type: "state-not-stored", reason }),
        cannotCopy: (reason) => this.reporter.report({ type: "tables-not-copied", reason }),
        warn: (warning) =>
          this.reporter.report({ type: "notice", message: `Warning: ${warning}`, isAboutProgram: true }),
      },
      options,
    );
    // The age of the idempotency keys loaded from storage is unknown, so keep them for a minimum time from now. A Durable
    // Object skips this: it may be evicted before that time ends at every start, and would then never forget an id.
    if (!options.isDurableObject) this.applier.dedup.calls.keepLoaded(this.clock.now());
    this.peerRecords = PeerRecords.open(storage);
    this.lifecycle = lifecycleOf(options, log.configurations.at(-1)?.configuration ?? null);
    // A stored problem means that this node is quarantined, for example after a rollback of its storage. It cannot serve
    // clients, so it must not resume as leader.
    const keepsLeader = options.resumesTerm !== false && this.peerRecords.problem === null;
    this.raft = restoreRaft(options, log, this.lifecycle.hibernates, keepsLeader);
    this.diskQuota = new DiskQuota(options.host.diskSpace);
    this.view = this.raft.view();
    this.applier.commitTo(this.view.commitIndex);
    this.catchUp = new CatchUp(this);
    this.slowDisk = new SlowDisk(this, () => loop.syncStartedAt());
    this.cpuWatch = new CpuWatch(this);
  }

  /** See `Clock.busyMs`. */
  busyMs(): number {
    return this.clock.busyMs?.() ?? this.applyMs;
  }

  get id(): NodeId {
    return this.options.id;
  }

  /**
   * The number from which the ids of this node's reads and RPCs are derived. It changes with each start, so that a late
   * response from before a restart matches no new request. A node that takes over an earlier member's id adds an offset:
   * both count their starts from 1, so a late response to that member could otherwise match.
   */
  get rpcBase(): number {
    const boot = this.log.boot % BOOTS_IN_IDS;
    const { start } = this.options;
    const reusesId =
      start?.type === "auto-join" || (start?.type !== "group" && start?.joins?.replaces === this.id);
    return reusesId ? boot + BOOTS_IN_IDS + (hashText(this.log.storeId) % BOOTS_IN_IDS) : boot;
  }

  /**
   * The current maximum election timeout. It may exceed this node's setting, because a follower lengthens its timeout if the
   * leader announces a long heartbeat interval.
   */
  get maxElectionTimeoutMs(): number {
    const { electionTimeoutMinMs, electionTimeoutMaxMs } = this.options.timings;
    return (this.raft.electionTimeoutMs() * electionTimeoutMaxMs) / electionTimeoutMinMs;
  }

  /** Returns the number of entries after `matchIndex`, allowing for a restored cluster, whose log does not begin at index 1. */
  lagOf(matchIndex: LogIndex): number {
    return Math.max(0, this.view.lastIndex - Math.max(matchIndex, this.log.firstIndex - 1));
  }

  /**
   * Returns how many entries a follower is behind. Returns null until the follower has responded to this leader, because
   * until then `matchIndex` says nothing about its log.
   */
  knownLagOf(
    peer: { readonly matchIndex: LogIndex; readonly contactMs: number | null } | undefined,
  ): number | null {
    return peer === undefined || peer.contactMs === null ? null : this.lagOf(peer.matchIndex);
  }

  /** The time that a new entry would get at this node (log/log-clock.ts). */
  logTime(): number {
    this.lastWallTime = this.clock.wallTime();
    return this.#logClock.read(this.tail.lastTime, this.lastWallTime, this.clock.now());
  }

  /** See `clockWarning`. */
  get clockWarning(): string | null {
    return clockWarning(this.tail.lastTime, this.clock.wallTime());
  }

  /** Whether the node's event loop is running, which includes a graceful shutdown. */
  get isRunning(): boolean {
    return this.state === "running" || this.state === "stopping" || this.state === "draining";
  }

  /** Whether the node accepts new requests. */
  get isOpen(): boolean {
    return this.isRunning && this.state !== "draining";
  }

  /** Queues an event for the next turn of the node's loop. */
  enqueue(event: LoopEvent): void {
    this.#events.push(event);
    this.schedule();
  }

  takeEvents(): readonly LoopEvent[] {
    const events = this.#events;
    this.#events = [];
    return events;
  }

  /** Schedules a turn of the node's loop, unless one is scheduled already. */
  schedule(): void {
    if (this.#isScheduled || !this.isRunning) return;
    this.#isScheduled = true;
    this.#waitsSince = this.clock.now();
    this.options.host.defer(() => {
      this.#isScheduled = false;
      if (!this.isRunning) return;
      this.longestTurnWaitMs = Math.max(this.longestTurnWaitMs, this.clock.now() - this.#waitsSince);
      try {
        this.#loop.turn();
      } catch (error) {
        this.#loop.fail(error);
      }
      // The rest of a turn that has scheduled the next one is no wait.
      if (this.#isScheduled) this.#waitsSince = this.clock.now();
    });
  }

  /** Wakes the node if it is quiesced. */
  wake(): void {
    if (this.raft.quiet) this.enqueue({ type: "wake" });
  }

  /**
   * Stops the node with a fatal error. Errors after a normal stop are ignored, because late reads may fail on the closed
   * storage.
   */
  fail(error: unknown): void {
    if (this.state !== "stopped") this.#loop.fail(error);
  }
}

function restoreRaft(
  { id, timings, host, ...options }: NodeOptions,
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

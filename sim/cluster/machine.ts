import { hasCode } from "../../shared/errors.ts";
import { REMOVED } from "../../shared/membership/identity/peer-refusals.ts";
import type { NodeOptions, Start } from "../../shared/membership/node-options.ts";
import { EmbeddedNode } from "../../shared/node/embedded-node.ts";
import { RaftNode } from "../../shared/node/node.ts";
import type { JoinOptions } from "../../shared/peers/wire/exchange.ts";
import type { ElectionPriority, RaftLimits } from "../../shared/raft/core.ts";
import type { NodeId } from "../../shared/raft/types.ts";
import type {
  BacklogLimits,
  CompactionLimits,
  Timings,
  WriteQueueLimits,
} from "../../shared/replica/defaults.ts";
import type { ListedPeer } from "../../shared/replica/options.ts";
import type { ExchangeBody, TransportReply } from "../../shared/replica/ports.ts";
import type { StateMachine } from "../../shared/replica/state-machine/state-machine.ts";
import type { MachineObserver } from "../invariants/monitor.ts";
import type { Random } from "../random.ts";
import { keyWithoutValue } from "../workloads/store/stored-state.ts";
import type { CrashingStorage } from "./crashing-storage.ts";
import type { MachineClock } from "./machine-clock.ts";
import { MachineDisk } from "./machine-disk.ts";
import { machineGlobals } from "./machine-globals.ts";
import { nodeIdOf } from "./machine-names.ts";
import type { Endpoint } from "./network.ts";
import { ObservedDisk } from "./observed-disk.ts";
import { observeStateMachine } from "./observed-state-machine.ts";
import { createSimulatedHost } from "./simulated-host.ts";
import { SimulatedProcess } from "./simulated-process.ts";
import type { World } from "./world.ts";

export interface MachineOptions<Machine extends StateMachine = StateMachine> {
  /** The machine's name (machine-names.ts). */
  readonly id: string;
  /** The machine's initial address. */
  readonly address: string;
  readonly peers: readonly ListedPeer[];
  readonly advertise: string | null;
  /** Whether the node announces its address to its peers, as membership changes require. */
  readonly announces?: boolean;
  /** Whether the node runs as a Durable Object (simulated-durable-object.ts). */
  readonly runsAsDurableObject?: boolean;
  /** Set if the node belongs to a Raft group of Durable Objects. Such a node has no tables until its first request. */
  readonly start?: Start;
  readonly dropsCachesWhenQuiesced?: boolean;
  readonly timings: Timings;
  readonly limits: Partial<RaftLimits>;
  readonly electionPriority: ElectionPriority;
  readonly busyCommands?: number | undefined;
  readonly backlogLimits?: BacklogLimits | undefined;
  /** @internal */
  readonly writeQueueLimits?: WriteQueueLimits | undefined;
  /** The log compaction limits. By default the machine's id selects one of three sets of small limits. */
  readonly compaction?: Partial<CompactionLimits>;
  /** @internal */
  readonly compactionStepMs?: number | undefined;
  /** @internal */
  readonly keepsFirstClusterVersion?: (() => boolean) | undefined;
  readonly clock: MachineClock;
  readonly maxSyncMs: number;
  createStateMachine(): Machine;
  /** The whole state, as text. */
  dump(machine: Machine): string;
  /** See `SimulationOptions.alarm`. */
  alarm?(node: EmbeddedNode<Machine>): unknown;
  readonly random: Random;
}

/** The machines of a simulation, and what they share. */
export interface SimulatedCluster<Machine extends StateMachine = StateMachine> extends World {
  /** All machines that ever took part. Joining machines are appended, and no machine is ever removed from the list. */
  readonly machines: SimulatedMachine<Machine>[];
}

/** A host ends a process whose clean stop takes longer than this. */
const stopWithinMs = 1800;

/**
 * Three compaction settings. With them a machine compacts its log as often as possible, sometimes, or hardly ever during a
 * short simulation.
 */
const COMPACTION = [
  { leastEntries: 1, leastBytes: 1e9, keptEntries: 1, keptBytes: 1e9, followerPatienceMs: 1000 },
  { leastEntries: 30, leastBytes: 1e9, keptEntries: 20, keptBytes: 1e9, followerBytes: 1000 },
  { leastEntries: 1e9, leastBytes: 2000, keptEntries: 50, keptBytes: 1000, followerPatienceMs: 5000 },
];

/** One simulated computer: a clock, a disk that outlives its processes, and at most one process. */
export class SimulatedMachine<Machine extends StateMachine = StateMachine> implements Endpoint {
  readonly options: MachineOptions<Machine>;
  readonly disk: MachineDisk;
  /** The equivalent of `--join` for future starts. Null for an initial member. */
  joins: { readonly via: string; readonly joinOptions: JoinOptions } | null = null;
  /** The machine's current address. */
  address: string;
  /**
   * An injected misconfiguration: from its next start on, the node announces this address to its peers instead of its real
   * `address`.
   */
  wrongAddress: string | null = null;
  /** Called when a process has ended by itself. */
  onExit: () => void = () => {};
  readonly #world: World;
  /** The observer of the newest process. */
  #observer: MachineObserver;
  readonly #random: Random;
  #process: SimulatedProcess<Machine> | null = null;
  #power = true;
  #hasLostDisk = false;
  #isRetired = false;

  /** `copied` is the initial content of the machine's disk. */
  constructor(
    options: MachineOptions<Machine>,
    world: World,
    observer: MachineObserver = world.monitor,
    copied: CrashingStorage | null = null,
  ) {
    this.options = options;
    this.address = options.address;
    this.#world = world;
    this.#observer = observer;
    this.#random = options.random;
    this.disk = new MachineDisk(options, () => this.#process, copied);
  }

  get id(): NodeId {
    return this.options.id;
  }

  get process(): SimulatedProcess<Machine> | null {
    return this.#process;
  }

  /** The machine is gone permanently. */
  get hasLostDisk(): boolean {
    return this.#hasLostDisk;
  }

  /** Whether the node has learned of its removal and exited. */
  get isRetired(): boolean {
    return this.#isRetired;
  }

  get port(): "open" | "closed" | "silent" {
    if (!this.#power) return "silent";
    return this.process === null ? "closed" : "open";
  }

  /** The node, while it runs and has not failed. */
  get node(): RaftNode | null {
    return this.process === null || this.process.givenUp ? null : this.process.node;
  }

  get isLeader(): boolean {
    return this.node?.status(0).state === "Leader";
  }

  // ---- methods for fault injection ----

  /**
   * Starts the node's process. If `quiet` is true, the node starts in the quiesced state that it had when it was
   * evicted.
   */
  start(quiet = false): void {
    if (this.process !== null || this.hasLostDisk || this.isRetired) return;
    this.#power = true;
    const { id, clock, createStateMachine } = this.options;
    const { scheduler, counts } = this.#world;
    const observer = this.nextObserver(this.#observer);
    this.#observer = observer;
    const disk = new ObservedDisk(this.disk.storage, {
      committed: (count) => this.#world.monitor.logs.committedLog.slice(0, count),
      named: (configuration) => this.#world.monitor.names.configuration(configuration),
      written: (content, from) => observer.written(id, content, from),
      synced: (content) => observer.synced(id, content),
      syncing: () => this.#onSync(),
      failed: () => this.#onStorageFailed(process),
    });
    const later = (delayMs: number, task: () => void) => process.later(delayMs, task);
    const ownClock = this.options.runsAsDurableObject ? clock.ofDurableObject(later) : clock.ofProcess();
    const parts = { clock: ownClock, stateMachine: createStateMachine(), disk };
    const process: SimulatedProcess<Machine> = new SimulatedProcess<Machine>(parts, scheduler, this.#random);
    this.#process = process;
    counts.add("starts");
    // Everything that a restarted machine finds on its disk counts as durable.
    observer.started(id, disk.written);
    this.#checkValues();
    // Delay the opening, because a real node needs time to read and verify its data. Meanwhile its port is open, and
    // requests get a "starting" error.
    process.later(this.#random.between(1, 30), () => this.#open(process, quiet));
  }

  #open(process: SimulatedProcess<Machine>, quiet: boolean): void {
    const { options } = this;
    const { id } = options;
    const observer = this.#observer;
    const { stateMachine } = process;
    const dump = () => options.dump(stateMachine);
    const globals = machineGlobals(process.clock, this.#random);
    const { alarm } = options;
    const address = this.wrongAddress ?? this.address;
    RaftNode.open({
      // The machine's options can be spread here, because peers, timings, limits and priority have the same names in the
      // node's options.
      ...options,
      id: nodeIdOf(id),
      advertise: options.advertise && address,
      ...(this.joins && {
        peers: [{ address: this.joins.via, id: null }],
        start: { type: "join", joins: this.joins.joinOptions },
      }),
      announcedAddress: () => (options.announces ? address : undefined),
      quiet,
      fallbackAddress: () => address,
      // Vary the flush threshold by machine: some flush their applied state after every entry, and others hardly ever during
      // a short simulation.
      flushEntries: 4 ** (id.charCodeAt(0) % 4),
      compaction: options.compaction ?? COMPACTION[id.charCodeAt(0) % COMPACTION.length],
      snapshotAfterBytes: 500 * 4 ** (id.charCodeAt(0) % 4),
      storage: process.disk,
      stateMachine: observeStateMachine(id, stateMachine, dump, observer, globals),
      alarm: alarm && (() => globals(() => alarm(new EmbeddedNode(process.node!, stateMachine)))),
      host: {
        ...createSimulatedHost(
          this,
          options.clock,
          process,
          { ...this.#world, observer },
          this.#random,
          !options.runsAsDurableObject,
        ),
        diskSpace: () => this.disk.space,
      },
      onEvent: (event) => observer.traced(id, event),
      recorder: this.#world.recordings?.recorder(id, process.clock),
      onFatal: (error) => this.#onFatal(process, error),
      ...this.hostOptions(process),
    }).then(
      (node) => {
        if (!process.isAlive) return;
        process.node = node;
        node.start();
        this.onOpened(node);
      },
      (error: unknown) => this.#onFatal(process, error),
    );
  }

  /**
   * Subclasses override the next three hooks to simulate another kind of host. The hooks choose a new process's observer,
   * add node options, and react to the opened node.
   */
  protected nextObserver(last: MachineObserver): MachineObserver {
    return last;
  }

  protected hostOptions(_process: SimulatedProcess<Machine>): Partial<NodeOptions> {
    return {};
  }

  protected onOpened(_node: RaftNode): void {}

  /** Delivers a client's request or a peer's RPC to the machine. */
  reach(deliver: () => void): void {
    deliver();
  }

  #checkValues(): void {
    const { sql } = this.disk.storage;
    const tables = sql.exec("SELECT 1 AS found FROM sqlite_schema WHERE name = 'change_segments'").toArray();
    const key = tables.length === 0 ? null : keyWithoutValue(sql);
    if (key !== null)
      this.#observer.report("values-are-kept", `the log of ${this.id} lacks the value of ${key}`);
  }

  /** Kills the process. If `power` is true, the whole machine loses power, so its connections are not closed. */
  crash(power: boolean): void {
    this.#end();
    this.#power = !power;
    if (!power) this.#world.network.processEnded(this);
  }

  restart(quiet = false): void {
    this.crash(false);
    this.start(quiet);
  }

  /** Ends the process, and gives the machine a copy of `disk`, or an empty one. */
  replaceDisk(disk: CrashingStorage | null): void {
    this.crash(false);
    this.disk.replace(disk);
  }

  /** Destroys the machine and its disk permanently. */
  loseDisk(): void {
    this.crash(this.#random.chance(0.5));
    this.#hasLostDisk = true;
  }

  /**
   * Evicts a quiesced node from memory, and restarts it in the quiesced state. Returns false if the node is not quiesced,
   * or is paused.
   */
  evict(): boolean {
    if (this.node?.isQuiesced !== true || this.process?.isPaused === true) return false;
    this.restart(true);
    return true;
  }

  /**
   * Simulates SIGTERM: the node may transfer leadership and finish within `stopWithinMs`. Returns false if it cannot stop
   * cleanly.
   */
  stop(): boolean {
    const process = this.process;
    if (process === null || process.node === null || process.stopping || process.isPaused) return false;
    process.stopping = true;
    const exit = () => this.#exit(process);
    process.node.stop().then(exit, (error: unknown) => this.#onFatal(process, error));
    process.later(this.options.clock.trueMs(stopWithinMs), exit);
    return true;
  }

  // ---- methods that the simulated network calls ----

  receive(body: ExchangeBody, reply: (reply: TransportReply) => void, from: string): void {
    const process = this.process;
    const observer = this.#observer;
    process?.deliver(() => {
      if (process.node === null) {
        const body = JSON.stringify({ code: "starting", detail: "this node is starting" });
        reply({ status: 503, body });
        return;
      }
      process.node.exchange(body).then(
        (answer) => {
          if (!process.isAlive) return;
          if (answer.peer !== null) observer.leaves(this.id, from, answer.body);
          reply(answer);
        },
        (error: unknown) => this.#onFatal(process, error),
      );
    });
  }

  /**
   * Handles a closed connection as a real host does. The peer is reported as lost only if the peer is the current leader and
   * refuses a new connection.
   */
  connectionClosed(peer: NodeId): void {
    const process = this.process;
    process?.deliver(() => {
      const before = this.node?.status(0);
      if (before?.leader !== nodeIdOf(peer)) return;
      this.#world.network.probe(this, peer, () =>
        process.deliver(() => {
          const after = this.node?.status(0);
          if (after?.leader !== before.leader || after.term !== before.term) return;
          this.#world.counts.add("peers lost");
          process.node?.peerLost(nodeIdOf(peer));
        }),
      );
    });
  }

  // ---- events of the process ----

  #onSync(): void {
    const crash = this.disk.crashAtSync;
    if (crash === null) return;
    this.disk.crashAtSync = null;
    this.#world.scheduler.after(this.#random.between(0, 0.1), crash);
  }

  #onStorageFailed(process: SimulatedProcess<Machine>): void {
    process.storageFailed = true;
    process.later(1, () => {
      if (process.givenUp) return;
      this.#observer.report("failed-storage-stops-node", `${this.id} goes on without its storage`);
    });
  }

  #onFatal(process: SimulatedProcess<Machine>, error: unknown): void {
    if (!process.isAlive || process.givenUp) return;
    process.givenUp = true;
    const isRemoved = hasCode(error, REMOVED);
    if (process !== this.process) {
      if (!isRemoved && !process.storageFailed) this.#observer.failed(this.id, error);
      return;
    }
    this.#isRetired = isRemoved;
    if (this.isRetired) this.#world.monitor.retired(this.id);
    else {
      if (!process.storageFailed) this.#observer.failed(this.id, error);
      this.#world.counts.add("failed nodes");
    }
    // End the process, as a real host exits with code 1 after a fatal error.
    this.#world.scheduler.after(0, () => this.#exit(process));
  }

  #exit(process: SimulatedProcess<Machine>): void {
    if (process !== this.process) return;
    this.crash(false);
    this.onExit();
  }

  #end(): void {
    const process = this.process;
    if (process === null) return;
    this.takeDisk().close();
    process.end();
  }

  /**
   * Detaches the disk from the process, in the state that a crash leaves. Returns the process's old storage, whose syncs
   * never resolve.
   */
  protected takeDisk(): CrashingStorage {
    this.#process = null;
    if (this.disk.storage.unsynced > 0) this.#world.counts.add("crashes with unsynced writes");
    const taken = this.disk.detach();
    this.#observer.ended(this.id);
    this.#world.recordings?.ended(this.id);
    return taken;
  }
}

/** Picks the leader with probability `ofLeader`, and otherwise any machine. */
export function pickMachine(
  machines: SimulatedMachine[],
  random: Random,
  ofLeader: number,
): SimulatedMachine {
  const leader = machines.find(({ isLeader }) => isLeader);
  return leader !== undefined && random.chance(ofLeader) ? leader : random.pick(machines);
}

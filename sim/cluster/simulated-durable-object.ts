import type { NodeOptions } from "../../shared/membership/node-options.ts";
import type { RaftNode } from "../../shared/node/node.ts";
import { CLUSTER_VERSION_WITH_EXPIRY } from "../../shared/raft/cluster-version.ts";
import type { ExchangeBody, TransportReply } from "../../shared/replica/ports.ts";
import type { StateMachine } from "../../shared/replica/state-machine/state-machine.ts";
import { InstanceObserver } from "../invariants/instance-observer.ts";
import type { MachineObserver } from "../invariants/monitor.ts";
import type { MachineOptions } from "./machine.ts";
import { SimulatedMachine } from "./machine.ts";
import { PlatformAlarm } from "./platform-alarm.ts";
import type { SimulatedProcess } from "./simulated-process.ts";
import type { World } from "./world.ts";

/**
 * A leader on a Durable Object normally resumes its term after a restart, without an election. In this fraction of restarts
 * it may not, like a real node that was stopped or has failed.
 */
const shareOfFreshStarts = 0.2;

export function createMachine<Machine extends StateMachine>(
  options: MachineOptions<Machine>,
  world: World,
): SimulatedMachine<Machine> {
  return options.runsAsDurableObject
    ? new SimulatedDurableObject(options, world)
    : new SimulatedMachine(options, world);
}

/** What an old Durable Object instance does after a new instance has replaced it. Times are in milliseconds. */
interface ReplacedInstanceEnd {
  readonly pausedMs: number;
  readonly runsMs: number;
  /** If true, the instance's next write fails. Otherwise its syncs never resolve. */
  readonly writeFails: boolean;
}

/**
 * Simulates a Durable Object and its platform. An instance starts only on an RPC, a client's request or the alarm, and that
 * event is delivered once the instance runs. After a crash the Durable Object is down until `start` is called.
 */
export class SimulatedDurableObject<
  Machine extends StateMachine = StateMachine,
> extends SimulatedMachine<Machine> {
  readonly alarm: PlatformAlarm;
  /** If true, the Durable Object is started whenever it has no instance, as if a client were polling its status. */
  isKeptRunning = false;
  /**
   * Whether a joining Durable Object is forbidden to bootstrap a cluster of its own, like a process with `--join`. True by
   * default, because like such a process it has only one member in its peer list.
   */
  hasJoinFlag = true;
  readonly #world: World;
  #isDown = true;
  #resumesTerm = true;
  #observer!: InstanceObserver;
  /** The deliveries that wait for the instance to start. */
  #waiting: (() => void)[] = [];

  constructor(options: MachineOptions<Machine>, world: World) {
    super(options, world);
    this.#world = world;
    const fire = () => this.#onAlarm();
    const isGone = () => this.hasLostDisk || this.isRetired;
    this.alarm = new PlatformAlarm(world.scheduler, options.clock, options.random, { fire, isGone });
  }

  get isDown(): boolean {
    return this.#isDown || this.hasLostDisk || this.isRetired;
  }

  override get port(): "open" | "closed" | "silent" {
    return this.isDown ? super.port : "open";
  }

  /**
   * Makes the Durable Object reachable. Normally an instance starts only with the next request or alarm. A Durable Object
   * that has yet to discover its cluster is started at once, as if an operator had sent it a request.
   */
  override start(): void {
    if (this.isDown) this.#resumesTerm = !this.options.random.chance(shareOfFreshStarts);
    this.#isDown = false;
    const { clusterId } = this.#world.monitor.logs.of(this.id).durable;
    if (this.isKeptRunning || (clusterId === null && this.options.start?.type !== "group")) this.#boot();
  }

  #boot(): void {
    if (this.process !== null || this.isDown) return;
    const { boot, log } = this.#world.monitor.logs.of(this.id).durable;
    const mayHoldExpiries = log.at(-1)?.configuration?.level === CLUSTER_VERSION_WITH_EXPIRY;
    this.alarm.beginInstance(mayHoldExpiries || (boot > 0 && this.options.alarm !== undefined));
    super.start(!this.alarm.isPending && this.#resumesTerm);
  }

  override reach(deliver: () => void): void {
    this.#boot();
    if (this.process?.node === null) this.#waiting.push(deliver);
    else deliver();
  }

  override receive(body: ExchangeBody, reply: (reply: TransportReply) => void, from: string): void {
    this.reach(() => super.receive(body, reply, from));
  }

  /** Does nothing: Durable Objects have no connections that could close. */
  override connectionClosed(): void {}

  override crash(power: boolean): void {
    this.#isDown = true;
    this.#waiting = [];
    super.crash(power);
  }

  /** Evicts the Durable Object's instance from memory, whether or not its node is quiesced. */
  override evict(): boolean {
    if (this.node === null) return false;
    const { counts, monitor } = this.#world;
    counts.add(`objects: evicted while ${this.node.isQuiesced ? "quiet" : "awake"}`);
    monitor.does(this.id, "loses its instance");
    super.crash(false);
    return true;
  }

  /**
   * Starts a new instance while the old instance still runs. The old instance gets no new RPC or request, and none of its
   * writes becomes durable. But its timers fire, it sends RPCs, and it answers the requests that it already has.
   */
  replaceInstance({ pausedMs, runsMs, writeFails }: ReplacedInstanceEnd): void {
    const { process } = this;
    if (process === null || this.node === null || process.isPaused || process.stopping) return;
    const { counts, monitor, scheduler } = this.#world;
    counts.add("objects: replaced instances");
    monitor.does(this.id, "gets a second instance", { pausedMs, runsMs, writeFails });
    this.#observer.replace();
    const storage = this.takeDisk();
    if (writeFails) storage.failNextWrite();
    process.pause();
    scheduler.after(pausedMs, () => process.resume());
    scheduler.after(pausedMs + runsMs, () => {
      storage.close();
      process.end();
    });
    this.#boot();
  }

  protected override nextObserver(): MachineObserver {
    this.#observer = new InstanceObserver(this.id, this.#world);
    return this.#observer;
  }

  protected override hostOptions(process: SimulatedProcess<Machine>): Partial<NodeOptions> {
    const resumesTerm = this.#resumesTerm;
    this.#resumesTerm = true;
    const via = this.joins?.via;
    return {
      ...(via !== undefined && { peers: [{ address: via, id: this.#world.network.at(via)!.id }] }),
      ...(!this.hasJoinFlag && { start: { type: "bootstrap", joins: this.joins?.joinOptions } }),
      isDurableObject: () => true,
      resumesTerm,
      onAlarmReason: (reason) => {
        // Ignore a replaced instance: it cannot set the alarm, because the alarm is in the storage, which it can no longer
        // write.
        if (process !== this.process) return;
        this.#world.monitor.does(this.id, "alarm reason", reason);
        this.alarm.follow(reason, process.node!);
      },
      onAlarmTime: (time) => {
        if (process !== this.process) return;
        this.#world.monitor.does(this.id, "alarm time", { time, now: process.clock.wallTime() });
        this.alarm.followProgram(time, process.node!);
      },
    };
  }

  protected override onOpened(node: RaftNode): void {
    this.#observer.runs(node.status(0));
    const { runs } = this.process!.disk.sql.exec<{ runs: number }>(
      "SELECT count(*) AS runs FROM raft_runs",
    ).one();
    if (runs !== 1)
      this.#observer.report("object-keeps-its-run", `${this.id} has stored ${runs} incarnations`);
    for (const deliver of this.#waiting.splice(0)) deliver();
  }

  #onAlarm(): void {
    if (this.isDown) return;
    this.#world.counts.add("objects: alarms");
    this.#world.monitor.does(this.id, "alarm");
    this.reach(() => {
      const { process } = this;
      process?.deliver(() => {
        if (this.node !== null) this.alarm.handle(this.node, () => process === this.process);
      });
    });
  }
}

export function durableObjectsAmong(machines: readonly SimulatedMachine[]): SimulatedDurableObject[] {
  return machines.filter((machine) => machine instanceof SimulatedDurableObject);
}

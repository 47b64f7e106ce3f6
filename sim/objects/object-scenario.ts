import type { EmbeddedNode } from "../../shared/node/embedded-node.ts";
import { readHead } from "../../shared/programs/objects/change-entry.ts";
import { isRefusal } from "../../shared/protocol/refusal.ts";
import type { StateMachine } from "../../shared/replica/state-machine/state-machine.ts";
import { DELETION_SCHEMA } from "../../shared/storage/deletion.ts";
import { CHANGE_SCHEMA, SESSION_SCHEMA } from "../../shared/storage/entry.ts";
import { alignClocks, RING_MS, runWithin, withoutLeader } from "../checkers/due-times.ts";
import type { SimulatedCluster } from "../cluster/machine.ts";
import type { Faults } from "../faults/faults.ts";
import type { Registers } from "../groups/registers.ts";
import type { CommittedCommand } from "../invariants/committed-log.ts";
import { Violation } from "../invariants/violation.ts";
import type { Random } from "../random.ts";
import type { WorkloadScenario } from "../scenario.ts";
import { Deployments } from "./deployments.ts";
import type { ProgramResult, ProgramSettings } from "./programs.ts";
import { COMMANDS, dueTimeOf, readRegisters, stateOf } from "./programs.ts";

/** The faults that can be injected into the `alarm` handler. */
export const ALARM_FAULTS = ["throw", "leave the time", "are slow", "hang", "die"] as const;
const SHARE_OF_FAULTS = 0.6;

/**
 * Virtual time limit for all pending alarms to fire after fault injection has ended. It is long, because an alarm whose
 * handler failed repeatedly is retried only after a long backoff.
 */
const DRAIN_MS = 600_000;

/** Deploys the releases of the test program in programs.ts, runs its alarm handler, and checks that alarms fire on time. */
export class ObjectScenario implements WorkloadScenario {
  readonly registers: Registers;
  readonly #random: Random;
  readonly #settings: ProgramSettings;
  readonly #deployments: Deployments;
  /** Replicas whose alarm never returns. */
  readonly #hanging = new WeakSet<StateMachine>();
  #cluster!: SimulatedCluster;
  #faults!: Faults;
  /** The number of timers that are set, as of the last committed command. */
  #timers = 0;
  #hasLogged = false;
  #pieces = 0;

  constructor(random: Random) {
    this.#random = random;
    this.#settings = {
      throwRate: random.pick([0.02, 0.15]),
      timerRate: random.pick([0.05, 0.4, 0.6, 0.6]),
      maxTimerMs: random.pick([100, 400, 2500]),
    };
    this.#deployments = new Deployments(random.fork("deployments"), this.#settings);
    this.registers = {
      name: "an object",
      create: this.#deployments.create,
      swap: (key, value) => COMMANDS.swap([key, value]),
      before: (result) => (result as ProgramResult).before!,
      read: readRegisters,
    };
  }

  readonly write = (value: string) => COMMANDS.swap([value, value]);

  start(cluster: SimulatedCluster, faults: Faults): void {
    this.#cluster = cluster;
    this.#faults = faults;
    this.#deployments.start(cluster, faults);
    cluster.monitor.log.onCommand = (command) => this.#follow(command);
  }

  #follow({ schema, bytes, result }: CommittedCommand): void {
    const { counts } = this.#cluster;
    if (schema === DELETION_SCHEMA) this.#timers = 0;
    else if (schema === CHANGE_SCHEMA || schema === SESSION_SCHEMA) {
      const { number, end } = readHead(bytes);
      if (number === 0 && this.#pieces > 0) counts.add("changes cut short");
      this.#pieces = end === undefined ? number + 1 : 0;
      if (end === undefined) return;
      counts.add(schema === CHANGE_SCHEMA ? "changes" : "changes of the alarm alone");
      if (number > 0) counts.add("changes of several pieces");
      if (this.#hasLogged && !this.#deployments.isConverted) counts.add("conversions");
      this.#deployments.isConverted = true;
      this.#cluster.monitor.effects.isConverted = this.#hasLogged;
      if (isRefusal(result)) counts.add(`handlers that threw ${result.refused}`);
      else this.#timers = (result as ProgramResult | undefined)?.timers ?? this.#timers;
    } else this.#hasLogged = true;
  }

  /**
   * The handler that is passed as the `alarm` option. `Date.now()` returns the simulated machine's time only until the first
   * `await`.
   */
  readonly alarm = async (node: EmbeddedNode<StateMachine>): Promise<void> => {
    const { machines, monitor, counts, scheduler, faultsHaveEnded } = this.#cluster;
    const random = this.#random;
    const earlyMs = dueTimeOf(stateOf(node.stateMachine)) - Date.now();
    if (earlyMs > 0) monitor.report("no-early-alarm", `${node.id} runs the alarm ${earlyMs} ms early`);
    const fault = !faultsHaveEnded && random.chance(SHARE_OF_FAULTS) ? random.pick(ALARM_FAULTS) : null;
    monitor.does(node.id, "runs the alarm", { fault });
    counts.add("alarms");
    if (fault !== null) counts.add(`alarms that ${fault}`);
    if (fault === "throw") throw new Error("the alarm has failed");
    if (fault === "leave the time") return;
    const machine = machines.find(({ process }) => process?.stateMachine === node.stateMachine);
    if (fault === "die" && machine !== undefined)
      scheduler.after(random.exponential(3), () => this.#faults.keepDown(machine, random.between(1, 3000)));
    if (fault === "hang") {
      this.#hanging.add(node.stateMachine);
      await new Promise(() => {});
    }
    if (fault === "are slow")
      await new Promise<void>((resolve) => machine?.process?.later(random.between(0, 3000), resolve));
    await node.execute(COMMANDS.expire());
  };

  endFaults(): void {
    this.#settings.throwRate = 0;
    this.#deployments.finish(this.#cluster);
    // Restart nodes whose alarm hangs. The alarm would time out after 15 minutes, which takes too many events to simulate.
    for (const machine of this.#cluster.machines)
      if (machine.process !== null && this.#hanging.has(machine.process.stateMachine)) machine.restart();
  }

  async settle(): Promise<void> {
    const cluster = this.#cluster;
    this.#settings.timerRate = 0;
    alignClocks(cluster);
    await this.#awaitAlarms(DRAIN_MS, "after the faults");
    const afterMs = this.#random.pick([100, 3000, 8000]);
    if (!this.#deployments.isConverted) return;
    const wait = (when: string) => this.#awaitAlarms(2 * afterMs + RING_MS, when);
    if (await withoutLeader(cluster, COMMANDS.arm(afterMs), wait))
      cluster.counts.add("alarms without the last leader");
  }

  async #awaitAlarms(withinMs: number, when: string): Promise<void> {
    if (await runWithin(this.#cluster, () => this.#timers === 0, withinMs)) return;
    const detail = `${this.#timers} timers have not rung within ${withinMs} ms ${when}`;
    throw new Violation("alarms-ring", detail, this.#cluster.scheduler.now);
  }
}

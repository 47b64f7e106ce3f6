import type { RaftNode } from "../../shared/node/node.ts";
import type { Clock } from "../../shared/replica/ports.ts";
import type { StateMachine } from "../../shared/replica/state-machine/state-machine.ts";
import type { Random } from "../random.ts";
import type { ObservedDisk } from "./observed-disk.ts";
import type { Scheduler } from "./scheduler.ts";

/** One process of a node on a machine, from its start to its end. */
export class SimulatedProcess<Machine extends StateMachine = StateMachine, Disk = ObservedDisk> {
  readonly clock: Clock;
  readonly stateMachine: Machine;
  readonly disk: Disk;
  /** Null while the node is opening its data. */
  node: RaftNode | null = null;
  stopping = false;
  storageFailed = false;
  /** The node has reported a fatal error to its host. */
  givenUp = false;
  /** Listeners that are called once when the process ends, for any reason. */
  readonly onEnd = new Set<() => void>();
  readonly #scheduler: Scheduler;
  readonly #random: Random;
  isAlive = true;
  /** The tasks that are queued while the process is paused. Null while it runs. */
  #backlog: (() => void)[] | null = null;

  constructor(
    parts: { readonly clock: Clock; readonly stateMachine: Machine; readonly disk: Disk },
    scheduler: Scheduler,
    random: Random,
  ) {
    this.clock = parts.clock;
    this.stateMachine = parts.stateMachine;
    this.disk = parts.disk;
    this.#scheduler = scheduler;
    this.#random = random;
  }

  get isPaused(): boolean {
    return this.#backlog !== null;
  }

  /** Runs a task in the process. The task is queued if the process is paused, and dropped if it has ended. */
  deliver(run: () => void): void {
    if (!this.isAlive) return;
    if (this.#backlog !== null) this.#backlog.push(() => this.deliver(run));
    else run();
  }

  later(delay: number, run: () => void): void {
    this.#scheduler.after(delay, () => this.deliver(run));
  }

  /** Simulates SIGSTOP: tasks are queued until `resume`. */
  pause(): void {
    this.#backlog ??= [];
  }

  /**
   * Simulates SIGCONT: runs the tasks that were queued during the pause. They are sometimes shuffled, because a real process
   * sees its timer, disk and network events in no defined order.
   */
  resume(): void {
    const waiting = this.#backlog ?? [];
    this.#backlog = null;
    const backlog = this.#random.chance(0.5) ? waiting : this.#random.shuffle(waiting);
    for (const [place, run] of backlog.entries()) this.#scheduler.after(0.01 * place, run);
  }

  end(): void {
    this.isAlive = false;
    this.#backlog = null;
    for (const each of this.onEnd) each();
  }
}

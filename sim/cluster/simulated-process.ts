import type { RaftNode } from "../../shared/node/node.ts";
import type { Clock } from "../../shared/replica/ports.ts";
import type { StateMachine } from "../../shared/replica/state-machine/state-machine.ts";
import type { Random } from "../random.ts";
import type { ObservedDisk } from "./observed-disk.ts";
import type { Scheduler } from "./scheduler.ts";
import { VirtualProcess } from "./virtual-process.ts";

/** One process of a node on a machine, from its start to its end. */
export class SimulatedProcess<
  Machine extends StateMachine = StateMachine,
  Disk = ObservedDisk,
> extends VirtualProcess {
  readonly clock: Clock;
  readonly stateMachine: Machine;
  readonly disk: Disk;
  /** Null while the node is opening its data. */
  node: RaftNode | null = null;
  stopping = false;
  storageFailed = false;
  /** The node has reported a fatal error to its host. */
  givenUp = false;
  readonly #random: Random;

  constructor(
    parts: { readonly clock: Clock; readonly stateMachine: Machine; readonly disk: Disk },
    scheduler: Scheduler,
    random: Random,
  ) {
    super(scheduler);
    this.clock = parts.clock;
    this.stateMachine = parts.stateMachine;
    this.disk = parts.disk;
    this.#random = random;
  }

  /**
   * Simulates SIGCONT: runs the tasks that were queued during the pause. They are sometimes shuffled, because a real process
   * sees its timer, disk and network events in no defined order.
   */
  resume(): void {
    const waiting = this.unpause();
    const backlog = this.#random.chance(0.5) ? waiting : this.#random.shuffle(waiting);
    for (const [place, run] of backlog.entries()) this.scheduler.after(0.01 * place, run);
  }
}

import type { StateMachine } from "../../shared/replica/state-machine/state-machine.ts";
import type { Clients, History, HistoryRecord, Operation, Outcome } from "../checkers/history.ts";
import type { SimulatedCluster, SimulatedMachine } from "../cluster/machine.ts";
import type { IdlePeriods } from "../faults/idle-periods.ts";
import type { Random } from "../random.ts";
import { callMachine } from "./client-call.ts";

/** Maximum pauses between requests. The pause after a failure is longer, or rejected operations would dominate the history. */
const maxThinkMs = 40;
const maxPauseMs = 400;
/** A client waits this much longer than the timeout that it gave the node. */
const graceMs = 300;

/**
 * Whether this seed's clients send their requests to the leader, as `createClient` does. Such runs test thrifty replication,
 * in which a leader delays entries for followers that its quorum does not need. Other runs seldom test it, because a
 * follower that serves clients is never delayed.
 */
export function asksLeader(seed: number): boolean {
  return seed % 11 === 2;
}

/** What all clients of a simulation share. */
export interface ClientContext<Machine extends StateMachine, Op extends Operation<Machine>> {
  readonly clients: Clients<Machine, Op>;
  readonly cluster: SimulatedCluster<Machine>;
  readonly history: History<Op>;
  readonly idlePeriods: IdlePeriods;
  readonly asksLeader: boolean;
}

/**
 * A closed-loop client: it sends a request, waits for the response, pauses, and sends the next request. It keeps using a
 * node as long as that node responds. It retries an operation only if the operation was certainly not executed.
 */
export class ClientLoop<Machine extends StateMachine, Op extends Operation<Machine>> {
  readonly #number: number;
  readonly #context: ClientContext<Machine, Op>;
  readonly #random: Random;
  #machine: SimulatedMachine<Machine>;
  #again: Op | null = null;
  #stopped = false;
  isWaiting = false;

  constructor(number: number, context: ClientContext<Machine, Op>, random: Random) {
    this.#number = number;
    this.#context = context;
    this.#random = random;
    this.#machine = random.pick(context.cluster.machines);
  }

  start(): void {
    this.#think(maxThinkMs);
  }

  stop(): void {
    this.#stopped = true;
  }

  /** Sends one request to `machine`, with a long timeout. Works even after `stop`. */
  askOnce(machine: SimulatedMachine<Machine>, heard: (record: HistoryRecord<Op>) => void): void {
    const operation = this.#context.clients.next(this.#number, this.#random);
    this.#ask(machine, operation, { timeoutMs: 5000, forward: true }, heard);
  }

  #think(atMostMs: number): void {
    const { clients, cluster, idlePeriods } = this.#context;
    const pauseMs = clients.pauseMs?.(this.#number, this.#random) ?? 0;
    cluster.scheduler.after(pauseMs + this.#random.between(0, atMostMs), () => {
      const { remainingMs } = idlePeriods;
      if (this.#stopped) return;
      if (remainingMs === 0) this.#askNext();
      else cluster.scheduler.after(remainingMs, () => this.#think(maxPauseMs));
    });
  }

  #askNext(): void {
    const random = this.#random;
    const operation = this.#again ?? this.#context.clients.next(this.#number, random);
    this.#again = null;
    this.isWaiting = true;
    const timeoutMs = Math.ceil(random.chance(0.2) ? random.between(20, 200) : random.between(500, 3000));
    this.#ask(this.#machine, operation, { timeoutMs, forward: !random.chance(0.1) }, ({ outcome }) => {
      this.isWaiting = false;
      if (outcome.type !== "ok" || random.chance(0.05)) {
        if (random.chance(0.7))
          this.#machine = random.pick(this.#context.cluster.machines.filter(({ isRetired }) => !isRetired));
        if (outcome.type === "none" && random.chance(0.5)) this.#again = operation;
      }
      if (outcome.type === "ok" && this.#context.asksLeader) this.#moveToLeader();
      this.#think(outcome.type === "ok" ? maxThinkMs : maxPauseMs);
    });
  }

  #moveToLeader(): void {
    const { machines, monitor } = this.#context.cluster;
    const leader = machines.find(({ id, isRetired }) => !isRetired && monitor.logs.of(id).leads !== null);
    this.#machine = leader ?? this.#machine;
  }

  #ask(
    machine: SimulatedMachine<Machine>,
    operation: Op,
    options: { readonly timeoutMs: number; readonly forward: boolean },
    heard: (record: HistoryRecord<Op>) => void,
  ): void {
    const { cluster, history, clients } = this.#context;
    const { scheduler, monitor, counts } = cluster;
    const record = history.invoke(this.#number, machine.id, operation, monitor.logs.committedIndex);
    monitor.does(machine.id, `client ${this.#number} asks`, operation.name);
    let open = true;
    const end = (outcome: Outcome) => {
      if (!open) return;
      open = false;
      history.end(record, outcome, monitor.logs.committedIndex);
      monitor.hasServed ||= outcome.type === "ok";
      monitor.does(machine.id, `client ${this.#number} hears`, { name: operation.name, ...outcome });
      counts.add(`${operation.type}s ${outcome.type}`);
      clients.answered?.(record);
      heard(record);
    };
    const answerIsLost = !this.#stopped && this.#random.chance(0.01);
    const answer = (outcome: Outcome) => {
      if (!answerIsLost) scheduler.after(this.#random.between(0.1, 2), () => end(outcome));
    };
    const heldMs = operation.type === "read" ? (operation.waitMs ?? 0) : 0;
    scheduler.after(options.timeoutMs + heldMs + graceMs, () => end({ type: "unknown" }));
    scheduler.after(this.#random.between(0.1, 2), () => {
      machine.reach(() => callMachine(cluster, machine, record, options, answer));
    });
  }
}

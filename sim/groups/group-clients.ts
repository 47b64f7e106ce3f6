import { LAST_ANSWER_MS } from "../../shared/groups/defaults.ts";
import { DELETION } from "../../shared/storage/deletion.ts";
import type { Outcome } from "../checkers/history.ts";
import { History } from "../checkers/history.ts";
import type { SequentialModel } from "../checkers/sequential-model.ts";
import { refuteHistory } from "../checkers/sequential-model.ts";
import type { SimulatedCluster } from "../cluster/machine.ts";
import type { Random } from "../random.ts";
import type { Registers } from "./registers.ts";
import type { SimulatedWorker } from "./simulated-worker.ts";
import { maxLateMs } from "./simulated-worker.ts";

/** The prefix of every key and value. */
export const DATA_MARK = "written";

/**
 * An operation on a Raft group. It deletes the group if `key` is null, swaps a register's value if `value` is set, and
 * otherwise reads a register.
 */
interface GroupOperation {
  readonly type: "command" | "read";
  readonly name: string;
  readonly key: string | null;
  readonly value?: string;
}

const KEYS = [`${DATA_MARK}-x`, `${DATA_MARK}-y`];

const MODEL: SequentialModel<readonly string[], GroupOperation> = {
  initial: KEYS.map(() => ""),
  step(state, { key, value }) {
    if (key === null) return { state: MODEL.initial, result: null };
    const at = KEYS.indexOf(key);
    return { state: value === undefined ? state : state.with(at, value), result: state[at] };
  },
};

const THE_DELETION: GroupOperation = { type: "command", name: "the deletion", key: null };

/** Request timeouts in milliseconds. The shortest often expires while an attempt is pending. */
const maxTimeoutMs = 5000;
const timeoutsMs = [maxTimeoutMs, 3000, 3000, 500, 30];
const pausesMs = [0, 10, 50, 600];
const shareOfReads = 0.3;
const shareOfDeletions = 0.06;

/** The simulated clients of a Raft group. Each request goes through one of the simulated Cloudflare Workers. */
export class GroupClients {
  readonly #cluster: SimulatedCluster;
  readonly #workers: readonly SimulatedWorker[];
  readonly #registers: Registers;
  readonly #random: Random;
  readonly #history = new History<GroupOperation>();
  #written = 0;
  /** The time by which all started requests have ended, including late attempts. Set once the faults have ended. */
  doneAt = 0;

  constructor(
    cluster: SimulatedCluster,
    workers: readonly SimulatedWorker[],
    registers: Registers,
    random: Random,
  ) {
    this.#cluster = cluster;
    this.#workers = workers;
    this.#registers = registers;
    this.#random = random;
  }

  /**
   * Runs `count` clients until fault injection ends. Half of the runs begin with a read and a deletion, to test a group
   * whose members have no tables yet.
   */
  async start(count: number): Promise<void> {
    const random = this.#random;
    if (random.chance(0.5)) {
      for (const operation of [this.#read(), THE_DELETION])
        await this.#perform(0, operation, random.pick(this.#workers), maxTimeoutMs);
    }
    for (let client = count; client > 0; client--) void this.#run(client);
  }

  write(worker: SimulatedWorker, timeoutMs: number): Promise<Outcome> {
    return this.#perform(0, this.#swap(), worker, timeoutMs);
  }

  delete(): Promise<Outcome> {
    return this.#perform(0, THE_DELETION, this.#random.pick(this.#workers), maxTimeoutMs);
  }

  /** Returns why the history is not linearizable, or null if it is linearizable. */
  refute(): string | null {
    return refuteHistory(MODEL, this.#history.records);
  }

  async #run(client: number): Promise<void> {
    const random = this.#random;
    while (!this.#cluster.faultsHaveEnded) {
      await this.#perform(client, this.#draw(), random.pick(this.#workers), random.pick(timeoutsMs));
      const pauseMs = random.between(0, random.pick(pausesMs));
      await new Promise<void>((resolve) => this.#cluster.scheduler.after(pauseMs, resolve));
    }
  }

  #draw(): GroupOperation {
    if (this.#random.chance(shareOfDeletions)) return THE_DELETION;
    return this.#random.chance(shareOfReads) ? this.#read() : this.#swap();
  }

  #read(): GroupOperation {
    const key = this.#random.pick(KEYS);
    return { type: "read", name: `a read of ${key}`, key };
  }

  #swap(): GroupOperation {
    const key = this.#random.pick(KEYS);
    const value = `${DATA_MARK}-${++this.#written}`;
    return { type: "command", name: `the swap of ${key} for ${value}`, key, value };
  }

  async #perform(
    client: number,
    operation: GroupOperation,
    worker: SimulatedWorker,
    timeoutMs: number,
  ): Promise<Outcome> {
    const { scheduler, counts } = this.#cluster;
    const { key, value } = operation;
    this.doneAt = scheduler.now + Math.max(maxLateMs, maxTimeoutMs + LAST_ANSWER_MS) + maxTimeoutMs;
    const record = this.#history.invoke(client, "any", operation, 0);
    const request =
      key === null
        ? { command: DELETION }
        : value === undefined
          ? { key }
          : { command: this.#registers.swap(key, value) };
    let outcome = await worker.ask(request, timeoutMs);
    if (outcome.type === "ok" && key === null) {
      counts.add("deletions");
      outcome = { ...outcome, result: null };
    } else if (outcome.type === "ok" && value !== undefined) {
      outcome = { ...outcome, result: this.#registers.before(outcome.result) };
    }
    this.#history.end(record, outcome, 0);
    return outcome;
  }
}

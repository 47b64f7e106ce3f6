import { RaftLiteError } from "../../shared/errors.ts";
import { defaultTimings } from "../../shared/replica/defaults.ts";
import type { Operation } from "../../shared/store/commands/operations.ts";
import { encodeOperations, OPERATIONS_SCHEMA } from "../../shared/store/commands/operations.ts";
import { KeyValueStore } from "../../shared/store/key-value-store.ts";
import { Counts } from "../counts.ts";
import { Monitor } from "../invariants/monitor.ts";
import type { InvariantName } from "../invariants/violation.ts";
import { Violation } from "../invariants/violation.ts";
import type { Random } from "../random.ts";
import type { SimulationOptions } from "../simulate.ts";
import type { SimulatedMachine } from "./machine.ts";
import { MachineClock } from "./machine-clock.ts";
import { SimulatedNetwork } from "./network.ts";
import { Scheduler } from "./scheduler.ts";
import { createMachine, SimulatedDurableObject } from "./simulated-durable-object.ts";

export type ScriptOptions = Pick<SimulationOptions, "trace" | "watched" | "objects">;

interface ClusterShape {
  readonly ids: readonly string[];
  readonly lowPriority?: readonly string[];
  readonly quota?: number;
}

/** Virtual milliseconds in which a command must be answered, or all members must catch up. */
const TIMEOUT_MS = 60_000;
/**
 * A prefix deletion removes up to `deletedKeys` keys one by one, and the rest with a range tombstone. The limit is low here,
 * so that most prefix deletions test tombstones.
 */
const STORE_LIMITS = { deletedKeys: 20 };

/**
 * A simulated cluster with the production timings and compaction limits, whose faults all come from the caller. The
 * simulator's invariants are checked.
 */
export class ScriptedCluster {
  readonly scheduler = new Scheduler(256);
  readonly counts = new Counts();
  readonly machines: readonly SimulatedMachine<KeyValueStore>[];
  readonly network: SimulatedNetwork;
  readonly #monitor: Monitor;

  constructor(
    random: Random,
    { trace, watched, objects = false }: ScriptOptions,
    { ids, lowPriority, quota }: ClusterShape,
  ) {
    const { scheduler } = this;
    // This cluster's events are counted separately from the events of the same seed's main simulation.
    const counts = new Counts();
    const network = new SimulatedNetwork(scheduler, random.fork("network"), counts, {
      ...{ minDelayMs: 0.1, maxDelayMs: random.between(0.5, 5) },
      ...{ lossRate: 0, duplicateRate: random.pick([0, 0.05]), longDelayRate: 0, longDelayMs: 0 },
    });
    network.deliversOnce = objects;
    this.network = network;
    this.#monitor = new Monitor(ids, { now: () => scheduler.now, counts, trace, watched });
    const world = {
      scheduler,
      network,
      monitor: this.#monitor,
      counts,
      recordings: null,
      faultsHaveEnded: true,
    };
    const addressOf = (id: string) => `http://${id.toLowerCase()}.example:8000`;
    this.machines = ids.map((id) => {
      const machine = createMachine<KeyValueStore>(
        {
          ...{
            id,
            address: addressOf(id),
            advertise: null,
            timings: defaultTimings,
            limits: objects ? { quiesceAfterMs: random.pick([5, 150]) } : {},
            runsAsDurableObject: objects,
            compaction: {},
          },
          peers: ids
            .filter((other) => other !== id)
            .map((other) => ({
              address: addressOf(other),
              id: other,
            })),
          electionPriority: lowPriority?.includes(id) ? "low" : "normal",
          clock: new MachineClock(scheduler, { rate: 1, offsetMs: 0 }),
          maxSyncMs: 2,
          createStateMachine: () => new KeyValueStore(STORE_LIMITS),
          // Compare replicas only by the index of their last change, because the data is too large to dump every few
          // entries.
          dump: (store) => String(store.lastChange),
          random: random.fork(`machine ${id}`),
        },
        world,
      );
      if (quota !== undefined) machine.disk.quota = quota;
      if (machine instanceof SimulatedDurableObject) machine.isKeptRunning = true;
      network.add(machine, [addressOf(id)]);
      machine.start();
      return machine;
    });
  }

  get leader(): SimulatedMachine<KeyValueStore> | undefined {
    return this.machines.find(({ isLeader }) => isLeader);
  }

  /** Sends a batch to the leader until the outcome is known. Resolves with false if it is refused for lack of space. */
  async write(operations: readonly Operation[]): Promise<boolean> {
    const bytes = encodeOperations({ atomic: false, operations });
    for (const end = this.scheduler.now + TIMEOUT_MS; this.scheduler.now < end; await this.idle(100)) {
      let outcome: string | null = null;
      if (this.leader === undefined) this.#wakeAll();
      this.leader?.node?.execute(OPERATIONS_SCHEMA, bytes, { timeoutMs: 5000, forward: false }).then(
        () => (outcome = "ok"),
        (error: unknown) => (outcome = error instanceof RaftLiteError ? error.code : "failed"),
      );
      if (this.leader !== undefined) await this.#runUntil(() => outcome !== null, 6000);
      if (outcome === "ok" || outcome === "storage-full") return outcome === "ok";
    }
    throw this.violation("liveness", `no write within ${TIMEOUT_MS} ms`);
  }

  async idle(ms: number): Promise<void> {
    const end = this.scheduler.now + ms;
    // Schedule an empty event so that virtual time reaches `end`, because quiesced Durable Objects schedule no events.
    if (this.machines.some(({ options }) => options.runsAsDurableObject)) this.scheduler.at(end, () => {});
    await this.#runUntil(() => this.scheduler.now >= end, ms);
  }

  /** Waits until every member has applied what is committed, and all have heard from the leader. */
  async catchUp(): Promise<void> {
    const isThere = ({ node }: SimulatedMachine) => {
      const status = node?.status(0);
      // Wake a lagging node. A restarted Durable Object stays quiesced until it gets a request, so it would not start
      // catching up by itself.
      if (status !== undefined && status.raft.appliedIndex < this.#monitor.logs.committedIndex) node?.wake();
      return status?.leader != null && status.raft.appliedIndex >= this.#monitor.logs.committedIndex;
    };
    if (await this.#runUntil(() => this.machines.every(isThere), TIMEOUT_MS)) return;
    const behind = this.machines.filter((machine) => !isThere(machine)).map(({ id }) => id);
    throw this.violation("liveness", `${behind} did not catch up within ${TIMEOUT_MS} ms`);
  }

  #wakeAll(): void {
    for (const { node } of this.machines) node?.wake();
  }

  violation(invariant: InvariantName, detail: string): Violation {
    return new Violation(invariant, detail, this.scheduler.now);
  }

  async #runUntil(isDone: () => boolean, withinMs: number): Promise<boolean> {
    const end = this.scheduler.now + withinMs;
    while (!isDone()) {
      if (this.scheduler.now > end || !(await this.scheduler.step())) return false;
      if (this.#monitor.violation !== null) throw this.#monitor.violation;
    }
    return true;
  }
}

import { DatabaseSync } from "node:sqlite";
import { RaftNode } from "../../shared/node/node.ts";
import type { NodeId } from "../../shared/raft/types.ts";
import { defaultTimings } from "../../shared/replica/defaults.ts";
import type { NodeEventSink } from "../../shared/replica/observe/events.ts";
import type { ExchangeBody, TransportReply } from "../../shared/replica/ports.ts";
import { SqliteStorage } from "../../shared/storage/sqlite.ts";
import { KeyValueStore } from "../../shared/store/key-value-store.ts";
import { MachineClock } from "../cluster/machine-clock.ts";
import type { Endpoint, SimulatedNetwork } from "../cluster/network.ts";
import type { Scheduler } from "../cluster/scheduler.ts";
import { createSimulatedHost } from "../cluster/simulated-host.ts";
import { SimulatedProcess } from "../cluster/simulated-process.ts";
import type { Counts } from "../counts.ts";
import type { Random } from "../random.ts";
import type { Conditions } from "./conditions.ts";
import { clockDrift } from "./conditions.ts";

/** What the nodes of a steady cluster share. */
interface SteadyContext {
  readonly scheduler: Scheduler;
  readonly network: SimulatedNetwork;
  readonly counts: Counts;
  readonly conditions: Conditions;
  readonly addresses: ReadonlyMap<NodeId, string>;
  readonly onEvent: NodeEventSink;
}

/** A disk in memory, whose syncs take time. */
class SteadyDisk extends SqliteStorage {
  readonly #delay: (done: () => void) => void;

  constructor(delay: (done: () => void) => void) {
    super(new DatabaseSync(":memory:"));
    this.#delay = delay;
  }

  sync(): Promise<void> {
    return new Promise((resolve) => this.#delay(resolve));
  }

  protected override beforeUse(): void {}
  protected override beforeWrite(): void {}
  protected override afterStatement(): void {}
  protected override afterCommit(): void {}
  protected override afterRollback(): void {}

  protected override explain(error: unknown): unknown {
    return error;
  }
}

/** A simulated node for long runs, with no fault injection and no invariant checks. */
export class SteadyNode extends SimulatedProcess<KeyValueStore, SteadyDisk> implements Endpoint {
  readonly id: NodeId;
  readonly port = "open";
  readonly #context: SteadyContext;
  readonly #random: Random;
  readonly #machineClock: MachineClock;
  /** The number of RPCs that the node has sent, and the time of the last RPC. */
  exchanges = 0;
  lastExchangeMs = 0;

  constructor(id: NodeId, context: SteadyContext, random: Random) {
    const { scheduler } = context;
    const rate = random.between(1 - clockDrift, 1 + clockDrift);
    const machineClock = new MachineClock(scheduler, { rate, offsetMs: 0 });
    const disk = new SteadyDisk((done) => this.later(random.between(...context.conditions.syncMs), done));
    super({ clock: machineClock.ofProcess(), stateMachine: new KeyValueStore(), disk }, scheduler, random);
    this.id = id;
    this.#context = context;
    this.#random = random;
    this.#machineClock = machineClock;
  }

  async open(): Promise<void> {
    const { addresses, onEvent, conditions, scheduler } = this.#context;
    const own = addresses.get(this.id) as string;
    const peers = [...addresses.values()].filter((address) => address !== own);
    const observer = {
      report: () => {},
      leaves: () => {
        this.exchanges++;
        this.lastExchangeMs = scheduler.now;
      },
    };
    const host = createSimulatedHost(
      this,
      this.#machineClock,
      this,
      { ...this.#context, observer },
      this.#random,
      true,
    );
    this.node = await RaftNode.open({
      id: this.id,
      peers: peers.map((address) => ({ address, id: null })),
      advertise: null,
      fallbackAddress: () => own,
      timings: defaultTimings,
      limits: { quiesceAfterMs: conditions.quiesceAfterMs },
      busyCommands: conditions.busyCommands,
      storage: this.disk,
      stateMachine: this.stateMachine,
      host: { ...host, transport: { ...host.transport, carriesBytes: () => true } },
      onEvent,
      onFatal: (error) => {
        throw error;
      },
    });
  }

  start(): void {
    this.node?.start();
    this.#pauseLater();
  }

  receive(body: ExchangeBody, reply: (reply: TransportReply) => void): void {
    this.deliver(() => void this.node?.exchange(body).then(reply));
  }

  connectionClosed(): void {}

  #pauseLater(): void {
    const { scheduler, conditions } = this.#context;
    const { meanGapMs, lengthMs } = conditions.pauses;
    scheduler.after(this.#random.exponential(meanGapMs), () => {
      this.pause();
      scheduler.after(this.#random.between(...lengthMs), () => {
        this.resume();
        this.#pauseLater();
      });
    });
  }
}

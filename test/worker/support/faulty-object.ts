import { DurableObject } from "cloudflare:workers";
import type { ExchangeBody } from "../../../shared/replica/ports.ts";
import { KeyValueStore } from "../../../shared/store/key-value-store.ts";
import { EdgeNode } from "../../../worker/durable-object/node.ts";

/** The faults to inject into a Durable Object's storage. */
interface Faults {
  /** SQL statements that match this pattern fail. If null, no statement fails. */
  failing: RegExp | null;
  /** If set, `sync` waits for this promise. */
  syncing: Promise<void> | null;
  /** Whether `sync` kills the Durable Object, as the platform does when a write does not reach the disk. */
  isKilledBySync: boolean;
  /** How often the Durable Object has begun to open its node. */
  openings: number;
  /** How often the alarm has been set. Each time counts as a written row. */
  alarmsSet: number;
}

const faults = new Map<string, Faults>();

/** Returns the faults of the named Durable Object. Tests run in the same isolate, and modify the result. */
export function faultsOf(name: string): Faults {
  const found = faults.get(name) ?? {
    failing: null,
    syncing: null,
    isKilledBySync: false,
    openings: 0,
    alarmsSet: 0,
  };
  faults.set(name, found);
  return found;
}

function faulty(ctx: DurableObjectState): DurableObjectState {
  const state = faultsOf(ctx.id.name ?? "");
  const { storage } = ctx;
  const { sql } = storage;
  const plain = {
    exec: sql.exec.bind(sql),
    sync: storage.sync.bind(storage),
    setAlarm: storage.setAlarm.bind(storage),
  };
  const exec: typeof sql.exec = (query, ...bindings) => {
    if (state.failing?.test(query)) throw new Error("database or disk is full: SQLITE_FULL");
    return plain.exec(query, ...bindings);
  };
  const sync = async () => {
    await state.syncing;
    if (state.isKilledBySync) ctx.abort("a write did not reach the disk");
    await plain.sync();
  };
  const setAlarm: typeof storage.setAlarm = (...at) => {
    state.alarmsSet++;
    return plain.setAlarm(...at);
  };
  Object.defineProperty(sql, "exec", { value: exec });
  Object.defineProperty(storage, "setAlarm", { value: setAlarm });
  Object.defineProperty(storage, "sync", { value: sync });
  return ctx;
}

/** A cluster of one, over a storage that fails on demand. */
export class FaultyObject extends DurableObject {
  readonly #node: EdgeNode<KeyValueStore>;

  constructor(ctx: DurableObjectState, env: { FAULTY: object }) {
    super(ctx, env);
    const name = ctx.id.name ?? "";
    const settings = {
      RAFT_NODES: `${name}=do`,
      RAFT_HEARTBEAT: "50",
      RAFT_ELECTION_TIMEOUT: "150-300",
      RAFT_CHAOS: "1",
      RAFT_QUOTA: "2MB",
      RAFT: env.FAULTY,
    };
    // Count the attempts to open the node here, because each attempt creates a new state machine.
    const createMachine = () => {
      faultsOf(name).openings++;
      return new KeyValueStore();
    };
    this.#node = new EdgeNode(faulty(ctx), settings, { binding: "RAFT", createMachine, fetch: undefined });
  }

  override fetch(request: Request) {
    return this.#node.fetch(request);
  }

  override alarm() {
    return this.#node.alarm();
  }

  exchange(body: ExchangeBody) {
    return this.#node.exchange(body);
  }
}

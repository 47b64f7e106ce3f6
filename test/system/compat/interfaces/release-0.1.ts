import { DatabaseSync } from "node:sqlite";
import type { Send } from "../../../../exports/client.ts";
import type { HandlerOptions, HttpHost, StoreReader } from "../../../../exports/http.ts";
import type {
  Host,
  NodeApi,
  NodeOptions,
  NodeRecorder,
  StateMachine,
  StateMachineDefinition,
} from "../../../../exports/node.ts";
import { defaultTimings, TEXT_SCHEMA } from "../../../../exports/node.ts";
import type { Clients, Operation, SequentialModel } from "../../../../exports/sim.ts";
import { refuteHistory } from "../../../../exports/sim.ts";
import type { DurableStorage, SqlBinding, SqliteDatabase, SqlValue } from "../../../../exports/storage.ts";
import { SqliteStorage } from "../../../../exports/storage.ts";
import type { Bench } from "./bench.ts";

/**
 * Every interface that users implement, with exactly the members that release 0.1 defined. When this file no longer compiles
 * or runs, users' programs do not either: fix the package, not this file.
 */

const encoder = new TextEncoder();
const decoder = new TextDecoder();

function host(bench: Bench, id: string): Host {
  return {
    transport: { post: (address, body, _timeoutMs) => bench.post(address, body), carriesBytes: () => false },
    timer: {
      set: (at, wake) => void bench.timers.set(id, { at, wake }),
      clear: () => void bench.timers.delete(id),
    },
    clock: { now: () => bench.now, wallTime: () => 1.8e12 + bench.now },
    defer: (task) => void setImmediate(task),
    random32: () => Math.floor(Math.random() * 2 ** 32),
  };
}

class MemoryStorage extends SqliteStorage {
  async sync(): Promise<void> {}
  protected beforeUse(): void {}
  protected beforeWrite(): void {}
  protected afterStatement(_query: string, _bindings: readonly unknown[]): void {}
  protected afterCommit(): void {}
  protected afterRollback(): void {}
  protected explain(error: unknown): unknown {
    return error;
  }
}

function storage(): DurableStorage {
  const sqlite = new DatabaseSync(":memory:");
  const database: SqliteDatabase = {
    prepare(query) {
      const statement = sqlite.prepare(query);
      return { all: (...bindings) => statement.all(...bindings) };
    },
    exec: (query) => sqlite.exec(query),
  };
  const inner = new MemoryStorage(database);
  return {
    sql: {
      exec<Row extends Record<string, SqlValue>>(query: string, ...bindings: SqlBinding[]) {
        const cursor = inner.sql.exec<Row>(query, ...bindings);
        return {
          toArray: () => cursor.toArray(),
          one: () => cursor.one(),
          [Symbol.iterator]: () => cursor[Symbol.iterator](),
        };
      },
      get databaseSize() {
        return inner.sql.databaseSize;
      },
    },
    transactionSync: (work) => inner.transactionSync(work),
    sync: () => inner.sync(),
    setAlarm: (time) => inner.setAlarm(time),
    getAlarm: () => inner.getAlarm(),
    deleteAlarm: () => inner.deleteAlarm(),
  };
}

export type Sum = StateMachine & { sum: number };

/** Adds the numbers that it is sent, and keeps the sum in a table of its own. */
export function stateMachine(): Sum {
  let opened: DurableStorage;
  return {
    sum: 0,
    volatile: false,
    open(given, _applied) {
      opened = given;
      given.sql.exec("CREATE TABLE IF NOT EXISTS total (id INTEGER PRIMARY KEY, sum INTEGER)");
      this.sum = given.sql.exec<{ sum: number }>("SELECT sum FROM total").toArray()[0]?.sum ?? 0;
    },
    apply({ kind, data }) {
      if (kind === "command") this.sum += Number(decoder.decode(data.bytes));
      return this.sum;
    },
    flush() {
      opened.sql.exec("REPLACE INTO total VALUES (1, ?)", this.sum);
    },
    acceptText: (text) => encoder.encode(text),
    describe: (_schema, bytes) => decoder.decode(bytes),
  };
}

export const definition = {
  initial: () => ({ sum: 0 }),
  commands: { add: (state: { sum: number }, by: number) => (state.sum += by) },
} satisfies StateMachineDefinition<
  { sum: number },
  Record<"add", (state: { sum: number }, by: number) => number>
>;

function recorder({ calls, errors }: Bench): NodeRecorder {
  return {
    opened: ({ id, storeId, boot, hardState, lastIndex, runs, applied, configurations, clusterId, read }) => {
      const told = [id, storeId, boot, hardState, lastIndex, runs, applied, configurations, clusterId, read];
      if (!told.includes(undefined as never)) calls.add("opened");
    },
    worked: (_work, _entries) => void calls.add("worked"),
    durable: (_number) => void calls.add("durable"),
    applied: (_index) => void calls.add("applied"),
    served: (_readIndex, _reads) => void calls.add("served"),
    stalled: () => undefined,
    stopped: () => void calls.add("stopped"),
    failed: (error) => void errors.push(error),
  };
}

export function nodeOptions(
  bench: Bench,
  id: string,
  peers: readonly string[],
  machine: StateMachine,
): NodeOptions {
  return {
    id,
    peers: peers.map((address) => ({ address, id: null })),
    advertise: bench.addressOf(id),
    fallbackAddress: () => bench.addressOf(id),
    timings: defaultTimings,
    storage: storage(),
    stateMachine: machine,
    host: host(bench, id),
    onEvent: (_event) => void bench.calls.add("onEvent"),
    recorder: recorder(bench),
    onFatal: (error) => void bench.errors.push(error),
  };
}

export const httpHost: HttpHost = {
  readBody: async (request: Request, _limitBytes: number) => new Uint8Array(await request.arrayBuffer()),
  respond: (body, init) => new Response(body as BodyInit | null, init),
  sentPath: (request: Request) => new URL(request.url).pathname,
  plainPath: (_request: Request) => undefined,
};

export function handlerOptions({ calls, errors }: Bench): HandlerOptions {
  return {
    host: httpHost,
    onPeerRequest: (request: Request, _peer: string) =>
      void (request instanceof Request && calls.add("onPeerRequest")),
    onError: (error) => void errors.push(error),
    fetch: async (request: Request) =>
      request.url.endsWith("/echo") ? new Response(await request.text()) : undefined,
  };
}

/** A wrapper, as for logging, that knows no later member and no later field of the status. */
export function nodeApi(node: NodeApi): NodeApi {
  return {
    id: node.id,
    execute: (schema, bytes, options) => node.execute(schema, bytes, options),
    read: (options) => node.read(options),
    wait: (subscribe, options) => node.wait(subscribe, options),
    exchange: (body) => node.exchange(body),
    single: (type, body) => node.single(type, body),
    status(logLimit) {
      const { state, term, leader, log, logStart, commitIndex, raft } = node.status(logLimit);
      return {
        ...{ node: node.id, state, term, leader, log, logStart, commitIndex },
        raft: {
          clusterId: raft.clusterId,
          storeId: raft.storeId,
          address: raft.address,
          leaderAddress: raft.leaderAddress,
          clusterSize: raft.clusterSize,
          lastIndex: raft.lastIndex,
          durableIndex: raft.durableIndex,
          commitIndex: raft.commitIndex,
          appliedIndex: raft.appliedIndex,
          quiet: raft.quiet,
          peers: raft.peers.map(({ id, address, matchIndex, lag, contactMs }) => ({
            id,
            address,
            matchIndex,
            lag,
            contactMs,
          })),
          problem: raft.problem,
        },
      };
    },
    health: () => node.health(),
    metrics: () => node.metrics().map(({ name, help, type, value }) => ({ name, help, type, value })),
    addresses: () => node.addresses(),
  };
}

export function storeReader(store: StoreReader): StoreReader {
  return {
    get(key) {
      const found = store.get(key);
      if (found === null) return null;
      const { value, flags, createRevision, modifyRevision, version } = found;
      return { value, flags, createRevision, modifyRevision, version };
    },
    scan: (prefix) => store.scan(prefix),
    scanKeys: (prefix) => store.scanKeys(prefix),
    get lastChange() {
      return store.lastChange;
    },
    lastChangeOf: (key) => store.lastChangeOf(key),
    hasChangedUnder: (prefix, revision) => store.hasChangedUnder(prefix, revision),
    onChange: (key, wake) => store.onChange(key, wake),
    onChangeUnder: (prefix, wake) => store.onChangeUnder(prefix, wake),
  };
}

export function send(bench: Bench): Send {
  return (request: Request) => bench.fetch(request);
}

const counting: SequentialModel<number, Operation<Sum>> = {
  initial: 0,
  step: (state, { type }) =>
    type === "read" ? { state, result: state } : { state: state + 1, result: state + 1 },
};

export function clients(): Clients<Sum, Operation<Sum>> {
  return {
    count: 1,
    next: (_client, random) =>
      random.chance(0.5)
        ? { type: "command", name: "add", schema: TEXT_SCHEMA, bytes: encoder.encode("1") }
        : {
            type: "read",
            name: "look",
            read: ({ sum }) => sum,
            settle: (node, _machine, options) => node.read(options),
          },
    answered: (_record) => undefined,
    judge: (history) => refuteHistory(counting, history),
    compare: (_history, _log) => null,
    dump: ({ sum }) => String(sum),
  };
}

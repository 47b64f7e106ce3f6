import type { HandlerOptions, HttpHost, StoreReader } from "../../../../exports/http.ts";
import type { NodeApi, NodeOptions, StateMachine } from "../../../../exports/node.ts";
import type { Clients, Operation } from "../../../../exports/sim.ts";
import type { Bench } from "./bench.ts";
import type { Sum } from "./release-0.1.ts";
import * as v0_1 from "./release-0.1.ts";

/** The same as release-0.1.ts for release 0.2: with the members that it added. Fix the package, not this file. */

export const send = v0_1.send;

export const definition = {
  ...v0_1.definition,
  encode: (state: { sum: number }) => new TextEncoder().encode(String(state.sum)),
  decode: (bytes: Uint8Array) => ({ sum: Number(new TextDecoder().decode(bytes)) }),
};

export function stateMachine(): Sum {
  return {
    ...v0_1.stateMachine(),
    volatile: true,
    version: 1,
    since: (_schema, _bytes) => 1,
    levelOf: (_schema, _bytes) => 1,
    followLevel: (_level) => undefined,
    beginAnew: (_index) => undefined,
    open(_storage, _applied, _fail) {},
    close() {},
    prepare: (_entry) => true,
    flush() {},
    isFlushDue: false,
    snapshot() {
      return [definition.encode(this)];
    },
    restore(parts) {
      for (const part of parts) this.sum = definition.decode(part).sum;
    },
    deletes: (_schema, _bytes) => false,
  };
}

export function nodeOptions(
  bench: Bench,
  id: string,
  peers: readonly string[],
  machine: StateMachine,
): NodeOptions {
  const options = v0_1.nodeOptions(bench, id, peers, machine);
  return {
    ...options,
    announcedAddress: () => bench.addressOf(id),
    snapshotAfterBytes: 1,
    storage: { ...options.storage, shrinkSome: () => false },
    host: { ...options.host, diskSpace: () => ({ used: 1e6, quota: 1e9, free: 1e10, allocated: 2e6 }) },
  };
}

const httpHost: HttpHost = {
  ...v0_1.httpHost,
  wholeRequest: (request) => request as Request,
  isFromProgram: (_request) => true,
  withHeaders: (reply, _headers) => reply,
  askMember: (_address, _path, _init) => Promise.reject(new Error("no member is asked")),
  callerOf: (_request) => "127.0.0.1",
};

export function handlerOptions(bench: Bench): HandlerOptions {
  return {
    ...v0_1.handlerOptions(bench),
    host: httpHost,
    checkPeer: (_request) => undefined,
    onForbidden: (_token, _message) => undefined,
    certificateEndsAt: () => 4e12,
    facts: { release: "0.1.0" },
  };
}

export function nodeApi(given: NodeApi): NodeApi {
  const node = given as Required<NodeApi>;
  const older = v0_1.nodeApi(node);
  return {
    ...older,
    firstIndex: node.firstIndex,
    renew: (timer, options) => node.renew(timer, options),
    timeLeftMs: (timer) => node.timeLeftMs(timer),
    leaderContactMs: () => node.leaderContactMs(),
    undecided: () => node.undecided(),
    backup: (options) => node.backup(options),
    exchange: (body, from) => node.exchange(body, from),
    status(logLimit) {
      const status = older.status(logLimit);
      const level: number = node.status(0).raft.level;
      return { ...status, raft: { ...status.raft, level, disk: { used: 1e6, quota: 1e9 } } };
    },
    picture: (logLimit) => node.picture(logLimit),
    members: (remove, timeoutMs) => node.members(remove, timeoutMs),
    observe: (seen) => node.observe(seen),
    metricFamilies: () => node.metricFamilies(),
    countRefusal: (code) => node.countRefusal(code),
    memberUrls: () => node.memberUrls(),
  };
}

export function storeReader(given: StoreReader): StoreReader {
  const store = given as Required<StoreReader>;
  return {
    ...v0_1.storeReader(store),
    get lastChange() {
      return store.lastChange;
    },
    get hasLocks() {
      return store.hasLocks;
    },
    get sessions() {
      return store.sessions;
    },
    get lastSessionChange() {
      return store.lastSessionChange;
    },
    lastChangeUnder: (...given) => store.lastChangeUnder(...given),
    onSessionChange: (id, wake) => store.onSessionChange(id, wake),
    takenKeys: (...given) => store.takenKeys(...given),
    readTransaction: (steps) => store.readTransaction(steps),
  };
}

export function clients(): Clients<Sum, Operation<Sum>> {
  return { ...v0_1.clients(), begin: (_stage) => undefined };
}

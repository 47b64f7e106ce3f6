import type { HandlerOptions } from "../../../../exports/http.ts";
import type { NodeApi, NodeOptions, StateMachine } from "../../../../exports/node.ts";
import type { Bench } from "./bench.ts";
import type { Sum } from "./release-0.1.ts";
import * as v0_3 from "./release-0.3.ts";

/** The same as release-0.3.ts for release 0.4: with the members that it added. Fix the package, not this file. */

export const { send, storeReader, clients, definition } = v0_3;

export function stateMachine(): Sum {
  // This release renamed `beginAnew`.
  const { beginAnew: _, ...older } = v0_3.stateMachine();
  return {
    ...older,
    knownLevel: 6,
    beginNewCluster: (_index) => undefined,
    compactStep: (_upTo) => false,
    dropCaches(_onRead) {},
  };
}

export function nodeOptions(
  bench: Bench,
  id: string,
  peers: readonly string[],
  machine: StateMachine,
): NodeOptions {
  const options = v0_3.nodeOptions(bench, id, peers, machine);
  const { host } = options;
  return {
    ...options,
    keptResultBytes: 1 << 20,
    alarm: undefined,
    onAlarmTime: (_time) => undefined,
    alarmFailures: { read: (_index) => 0, write: (_index, _count) => undefined },
    host: { ...host, clock: { ...host.clock, maxErrorMs: 0 } },
  };
}

export function handlerOptions(bench: Bench): HandlerOptions {
  const options = v0_3.handlerOptions(bench);
  return { ...options, host: { ...options.host!, defer: (task) => queueMicrotask(task) } };
}

export function nodeApi(given: NodeApi): NodeApi {
  const node = given as Required<NodeApi>;
  // This release renamed `picture`.
  const { picture: _, ...older } = v0_3.nodeApi(node);
  return {
    ...older,
    get acceptsCalls() {
      return node.acceptsCalls;
    },
    lazyStatus: (logLimit) => node.lazyStatus(logLimit),
  };
}

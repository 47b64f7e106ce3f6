import type { HandlerOptions } from "../../../../exports/http.ts";
import type { NodeOptions, StateMachine } from "../../../../exports/node.ts";
import type { Bench } from "./bench.ts";
import type { Sum } from "./first-release.ts";
import * as second from "./second-release.ts";

/** The same as second-release.ts for commit b6b6f25: with the members that it added. Fix the package, not this file. */

export const { send, nodeApi, storeReader, clients } = second;

export const definition = { ...second.definition, reads: { sum: (state: { sum: number }) => state.sum } };

export function stateMachine(): Sum {
  return {
    ...second.stateMachine(),
    erase(_storage, _index) {
      this.sum = 0;
    },
    dropCaches() {},
    reclaimer: undefined,
  };
}

export function nodeOptions(
  bench: Bench,
  id: string,
  peers: readonly string[],
  machine: StateMachine,
): NodeOptions {
  const options = second.nodeOptions(bench, id, peers, machine);
  const { host } = options;
  return {
    ...options,
    otherAddresses: () => [],
    timings: { ...options.timings, waitsToFound: true },
    dropsCachesWhenQuiet: true,
    onApplied: (_index) => undefined,
    onAlarmReason: (_reason) => undefined,
    host: {
      ...host,
      transport: {
        ...host.transport,
        post: (address, body, timeoutMs, _lane) => host.transport.post(address, body, timeoutMs),
        pipelines: (_address, _lane) => false,
      },
      callDepth: { next: 1, record: (_depth) => undefined },
    },
  };
}

export function handlerOptions(bench: Bench): HandlerOptions {
  const options = second.handlerOptions(bench);
  // This release made `wholeRequest` optional.
  const { wholeRequest: _, ...host } = options.host!;
  return { ...options, host };
}

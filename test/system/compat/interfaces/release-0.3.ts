import type { HandlerOptions } from "../../../../exports/http.ts";
import type { NodeOptions, StateMachine } from "../../../../exports/node.ts";
import type { Bench } from "./bench.ts";
import type { Sum } from "./release-0.1.ts";
import * as v0_2 from "./release-0.2.ts";

/** The same as release-0.2.ts for release 0.3: with the members that it added. Fix the package, not this file. */

export const { send, nodeApi, storeReader, clients } = v0_2;

export const definition = { ...v0_2.definition, reads: { sum: (state: { sum: number }) => state.sum } };

export function stateMachine(): Sum {
  return {
    ...v0_2.stateMachine(),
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
  const options = v0_2.nodeOptions(bench, id, peers, machine);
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
  const options = v0_2.handlerOptions(bench);
  // This release made `wholeRequest` optional.
  const { wholeRequest: _, ...host } = options.host!;
  return { ...options, host };
}

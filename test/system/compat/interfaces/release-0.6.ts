import type { NodeOptions, StateMachine } from "../../../../exports/node.ts";
import type { Bench } from "./bench.ts";
import * as v0_5 from "./release-0.5.ts";

/** The same as release-0.5.ts for release 0.6: with the member that it added. Fix the package, not this file. */

export const { send, storeReader, clients, definition, stateMachine, handlerOptions, nodeApi } = v0_5;

export function nodeOptions(
  bench: Bench,
  id: string,
  peers: readonly string[],
  machine: StateMachine,
): NodeOptions {
  const options = v0_5.nodeOptions(bench, id, peers, machine);
  const { host } = options;
  return {
    ...options,
    host: { ...host, transport: { ...host.transport, closeIdle: (_address) => undefined } },
  };
}

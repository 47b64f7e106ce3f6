import type { Command } from "../../replica/state-machine/command.ts";
import type { StateMachine } from "../../replica/state-machine/state-machine.ts";
import { runnerOf } from "../runner-of.ts";

/**
 * Marks a definition with `remote: true`, and its state machines. `Symbol.for` makes the key match even if a program loads
 * two copies of this package.
 */
export const REMOTE: unique symbol = Symbol.for("raft-lite.remote");

/** The methods that other processes may call. */
export interface RemoteMethods {
  readonly commands: Readonly<Record<string, (argument: never) => Command>>;
  readonly reads: Readonly<Record<string, (argument: never) => (stateMachine: never) => unknown>>;
}

export interface RemoteObject extends RemoteMethods {
  /**
   * Listeners that the node's loop calls synchronously whenever the state may change. They must not throw, and must not read
   * the state.
   */
  readonly listeners: Set<() => void>;
}

/** Returns the remote interface of an object with `remote: true`, or of a wrapper around one; otherwise undefined. */
export function remoteOf(machine: StateMachine): RemoteObject | undefined {
  return (runnerOf(machine) as { readonly [REMOTE]?: RemoteObject } | undefined)?.[REMOTE];
}

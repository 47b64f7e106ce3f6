import { httpError } from "../../shared/http/http-error.ts";
import { copyArgument } from "../../shared/replica/state-machine/command-text.ts";
import type { StateMachine } from "../../shared/replica/state-machine/state-machine.ts";
import { stateFromText, stateToText } from "../../shared/util/state-text.ts";
import { MAX_WATCH_LENGTH } from "./defaults.ts";
import type { GroupMachine } from "./handle.ts";

/** A read that is bound to its argument. */
export type BoundRead = (stateMachine: StateMachine) => unknown;

/**
 * Binds a read to its argument. Throws `bad-argument` or `unknown-command`. Even a read that the Worker has accepted can be
 * unknown at a member, which may still run older code during a deployment.
 */
export function bindRead(machine: GroupMachine | undefined, read: string, argument: unknown): BoundRead {
  if (machine === undefined || !Object.hasOwn(machine.reads, read))
    throw httpError(400, "unknown-command", `unknown read "${read}"`, { outcome: "none" });
  return machine.reads[read]!(argument as never) as BoundRead;
}

/**
 * Encodes a read's name and argument as printable ASCII, for an HTTP header or a WebSocket attachment. Throws the same
 * errors as `bindRead`.
 */
export function watchedText(machine: GroupMachine, read: string, argument: unknown, isTyped = false): string {
  bindRead(machine, read, argument);
  const text = [...stateToText([read, copyArgument(read, argument).value, ...(isTyped ? [true] : [])], true)]
    .join("")
    .replace(/[^ -~]/g, (unit) => `\\u${unit.charCodeAt(0).toString(16).padStart(4, "0")}`);
  if (text.length <= MAX_WATCH_LENGTH) return text;
  const message = `the argument of ${read} is too long for a watch: ${text.length} bytes (limit: ${MAX_WATCH_LENGTH})`;
  throw httpError(400, "bad-argument", message);
}

/** Parses the output of `watchedText` into a read. Throws the same errors as `bindRead`. */
export function parseWatchedRead(machine: GroupMachine | undefined, text: string): BoundRead {
  const [read, argument] = stateFromText(text) as [string, unknown];
  return bindRead(machine, read, argument);
}

/** Whether the watch was opened by raft-lite/client, which expects its messages as `MethodAnswer`s. */
export function isTypedWatch(text: string): boolean {
  return (JSON.parse(text) as unknown[])[2] === true;
}

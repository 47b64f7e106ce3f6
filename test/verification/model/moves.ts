import type { Message } from "../../../shared/raft/types.ts";
import { describeMessage } from "../../shared/raft/support/describe.ts";
import type { Bounds } from "./bounds.ts";
import type { Restart } from "./local.ts";
import { ids } from "./local.ts";

/** Encodes a move of the search as one number, which is stored for every state, and formats it as a line of a trace. */

/** The kinds of moves. A move's code also holds the number of its message, request or restart. */
export const kind = {
  deliver: 0,
  persist: 1,
  campaign: 2,
  propose: 3,
  crash: 4,
  heartbeat: 5,
  repeat: 6,
  transfer: 7,
  request: 8,
  read: 9,
} as const;

const perInstance = 0x100_0000;
const perKind = 8 * perInstance;

/** `at`: the instance that moves. Replaced instances come after the nodes. */
export function code(what: number, at: number, rest: number): number {
  return what * perKind + at * perInstance + rest;
}

/** The numbers of the ways in which a node with this many writes in flight may start again. */
export function restartsOf(writes: number, hibernates: boolean): number[] {
  const all = Array.from({ length: 4 * (writes + 1) }, (_, number) => number);
  return hibernates ? all : all.filter((number) => number % 4 === 0);
}

export function restartOf(number: number): Restart {
  return { kept: number >> 2, quiet: (number & 2) > 0, knowsCommit: (number & 1) > 0 };
}

export function describeMove(move: number, bounds: Bounds, messages: readonly Message[]): string {
  const rest = move % perInstance;
  const node = ids.slice(0, bounds.openings.length)[Math.floor((move % perKind) / perInstance)];
  const id = node ?? "a replaced instance";
  const arrival = () => describeMessage(messages[rest] as Message) + (node ? "" : ` (at ${id})`);
  switch (Math.floor(move / perKind)) {
    case kind.deliver:
      return arrival();
    case kind.repeat:
      return `${arrival()} (it will arrive again)`;
    case kind.persist:
      return `${id} completes its oldest write`;
    case kind.campaign:
      return `${id} stands for election`;
    case kind.propose:
      return `${id} is given a command`;
    case kind.heartbeat:
      return `${id} sends a heartbeat`;
    case kind.transfer:
      return `${id} is told to hand over`;
    case kind.request:
      return `${id} is asked: ${JSON.stringify(bounds.requests?.[rest])}`;
    case kind.read:
      return `${id} is given a read`;
    default: {
      const { kept, quiet, knowsCommit } = restartOf(rest);
      const how = `${quiet ? " quiet" : ""}${knowsCommit ? " with its commit index" : ""}`;
      return `${id} crashes and starts again${how}, ${kept} of its writes done`;
    }
  }
}

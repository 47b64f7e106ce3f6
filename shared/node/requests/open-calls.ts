/**
 * Tracks whether an unconfirmed command may still take effect. A client retries after the outcome `none`, so that
 * outcome must stay true: the command is in no log, and no copy of it will reach one.
 *
 * A command reaches a log in two ways. Its own node may append it as leader. Its outcome is then unknown, even after
 * the node steps down, because a follower may have the entry and lead next. Or another leader appends it from a call
 * (Forward). Such a call is open until one of two things is known:
 *
 * - The call never left this node: there was no address, or no connection. Transports do not retry (ports.ts), so there
 *   is no earlier copy either.
 * - The leader refused the command in the incarnation that the call names (`toRun`). An intermediary may duplicate or
 *   delay a call. But an incarnation accepts each call once, and none that names another incarnation. So no copy was
 *   appended, and none will be.
 *
 * A refused call that names no incarnation stays open: an earlier incarnation of the leader may have appended the
 * command. So does a call to the first release, whose refusals name no incarnation.
 */
export interface OpenCall {
  readonly call: number;
  /** The leader's incarnation that the call names. */
  readonly toRun: string | undefined;
}

/** Shared by all commands that arrive at the leader, which is where most do. */
export const noCalls: readonly OpenCall[] = [];

/** The call never left this node. */
export function withoutCall(calls: readonly OpenCall[], call: number): readonly OpenCall[] {
  return calls.filter((open) => open.call !== call);
}

/** A leader has refused the command. `run`: the incarnation that its response names. */
export function withoutRefused(
  calls: readonly OpenCall[],
  call: number,
  run: string | undefined,
): readonly OpenCall[] {
  return run === undefined ? calls : calls.filter((open) => open.call !== call || open.toRun !== run);
}

/** `proposed`: this node has appended it as leader. */
export function outcomeOf(command: {
  readonly proposed: boolean;
  readonly openCalls: readonly OpenCall[];
}): "none" | "unknown" {
  return command.proposed || command.openCalls.length > 0 ? "unknown" : "none";
}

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
export interface OpenRpc {
  readonly rpcId: number;
  /** The leader's incarnation that the call names. */
  readonly toRun: string | undefined;
}

/** Shared by all commands that arrive at the leader, which is where most do. */
export const noRpcs: readonly OpenRpc[] = [];

/** The call never left this node. */
export function withoutRpc(rpcs: readonly OpenRpc[], rpcId: number): readonly OpenRpc[] {
  return rpcs.filter((open) => open.rpcId !== rpcId);
}

/** A leader has refused the command. `run`: the incarnation that its response names. */
export function withoutRefused(
  rpcs: readonly OpenRpc[],
  rpcId: number,
  run: string | undefined,
): readonly OpenRpc[] {
  return run === undefined ? rpcs : rpcs.filter((open) => open.rpcId !== rpcId || open.toRun !== run);
}

/** `proposed`: this node has appended it as leader. */
export function outcomeOf(command: {
  readonly proposed: boolean;
  readonly openRpcs: readonly OpenRpc[];
}): "none" | "unknown" {
  return command.proposed || command.openRpcs.length > 0 ? "unknown" : "none";
}

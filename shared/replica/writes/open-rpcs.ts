/**
 * Tracks whether an unconfirmed command may still take effect. A client retries after the outcome `none`, so that outcome
 * must stay true: the command is in no log, and no copy of it will reach one.
 *
 * A command reaches a log in two ways. Its own node may append it as leader. Its outcome is then unknown, even after the
 * node steps down, because a follower may have the entry and lead next. Or another leader appends it from a Forward RPC.
 * Such an RPC is open until one of two things is known:
 *
 * - The RPC never left this node: there was no address, or no connection. Transports do not retry (ports.ts), so there
 *   is no earlier copy either.
 * - The leader refused the command in the incarnation that the RPC names (`toRun`). An intermediary may duplicate or
 *   delay an RPC. But an incarnation accepts each RPC once, and none that names another incarnation. So no copy was
 *   appended, and none will be.
 *
 * A refused RPC that names no incarnation stays open: an earlier incarnation of the leader may have appended the command.
 */
export interface OpenRpc {
  readonly rpcId: number;
  /** The leader's incarnation to which the RPC is addressed. */
  readonly toRun: string | undefined;
}

/**
 * A shared empty list, which saves an allocation for commands that are never forwarded. Most commands arrive directly at the
 * leader.
 */
export const noRpcs: readonly OpenRpc[] = [];

/** Removes an RPC that never left this node. */
export function withoutRpc(rpcs: readonly OpenRpc[], rpcId: number): readonly OpenRpc[] {
  return rpcs.filter((open) => open.rpcId !== rpcId);
}

/** Removes an RPC that the leader refused, if it was addressed to `run`, the incarnation that responded. */
export function withoutRefused(
  rpcs: readonly OpenRpc[],
  rpcId: number,
  run: string | undefined,
): readonly OpenRpc[] {
  return run === undefined ? rpcs : rpcs.filter((open) => open.rpcId !== rpcId || open.toRun !== run);
}

/** Returns the outcome to report for a failed command. `proposed`: this node has appended the command as leader. */
export function outcomeOf(command: {
  readonly proposed: boolean;
  readonly openRpcs: readonly OpenRpc[];
}): "none" | "unknown" {
  return command.proposed || command.openRpcs.length > 0 ? "unknown" : "none";
}

/**
 * Whether a command that was not confirmed may still take effect. Clients send it again when they are told `none`, so
 * that must stay true: the command is in no log, and no copy of it will get into one.
 *
 * A command gets into a log in two ways. Its own node appends it as leader: from then on its outcome is unknown, also
 * when the node steps down, because a follower may have the entry and lead next. Or another leader appends it out of a
 * call (Forward). Such a call is open until one of two things is known:
 *
 * - It never left this node: there was no address, or no connection. Transports do not repeat a call by themselves
 *   (ports.ts), so there is no earlier copy of it either.
 * - The leader refused the command in the very start (run) of its own that the call names. Something between two nodes
 *   may repeat a call, or bring it late. A run takes in each call once, and no call that names another run. So no copy
 *   was appended, and none will be.
 *
 * A call that names no run stays open when it is refused: an earlier run of the leader may have appended the command
 * before it ended. So does a call to the first release, which refuses without naming its run.
 */
export interface OpenCall {
  readonly call: number;
  /** The run of the leader that the call names. */
  readonly toRun: string | undefined;
}

/** At the leader, where most commands come in, none has any. */
export const noCalls: readonly OpenCall[] = [];

/** The call never left this node. */
export function withoutCall(calls: readonly OpenCall[], call: number): readonly OpenCall[] {
  return calls.filter((open) => open.call !== call);
}

/** A leader has refused the command; `run`: the one that it names as its own. */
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

import { RaftLiteError } from "../../errors.ts";
import { warn } from "../../text/warn.ts";
import { isBuiltIn } from "../../util/built-in.ts";
import type { NodeContext, Uses } from "../context/node-context.ts";
import { runnerOf } from "../state-machine/hooks.ts";
import type { StateMachine } from "../state-machine/state-machine.ts";

type ClaimContext = Uses<"applier" | "id" | "isRunning" | "log" | "options"> & Pick<NodeContext, "state">;

/** The node that has opened each state machine last. */
const owners = new WeakMap<StateMachine, ClaimContext>();

/**
 * Resets a state machine that another node has opened before. Otherwise this node would apply the log on top of the
 * earlier state. Throws `bad-state-machine` if a state machine of this package cannot be reset. A user's own class gets a
 * warning instead, because its `open` may reset it.
 */
export function claimStateMachine(context: ClaimContext): void {
  const { stateMachine, host } = context.options;
  const earlier = owners.get(stateMachine);
  // The same host means that the same node is restarting from a snapshot. The snapshot replaces the state, so no reset is
  // needed.
  if (earlier !== undefined && earlier.options.host !== host) takeOver(earlier, context);
  owners.set(stateMachine, context);
}

function takeOver(earlier: ClaimContext, { options, log }: ClaimContext): void {
  const { stateMachine, storage } = options;
  const isSameData = earlier.log.storeId === log.storeId;
  const hasEnded = earlier.state === "stopped" || earlier.state === "failed";
  // The state machine may be reused only if the earlier node is gone. The platform replaces a Durable Object without
  // stopping its node, so there a new node on the same data is proof enough. In a process the earlier node must also not be
  // running, because the new node may run beside it on a copy of the data.
  const isReplaced = isSameData && (earlier.options.isDurableObject !== undefined || !earlier.isRunning);
  if (!hasEnded && !isReplaced) {
    refuseOrWarn(stateMachine, `belongs to node ${earlier.id}`);
    return;
  }
  if (!hasEnded) earlier.state = "stopped";
  const { applied } = earlier.applier;
  const { volatile } = stateMachine;
  if (volatile && applied === 0) return;
  const cannotReset = "holds the state of an earlier node, and cannot be reset";
  // Clear the earlier node's state from memory: `erase` an in-memory state machine, and `close` one that has tables. The
  // coming `open` is not enough, because it reloads the tables but keeps unflushed changes.
  if ((volatile ? stateMachine.erase : stateMachine.close) !== undefined) {
    try {
      if (volatile) stateMachine.erase!(storage, 0);
      else stateMachine.close!();
    } catch (cause) {
      refuseOrWarn(stateMachine, cannotReset, cause);
    }
  } else if (volatile) refuseOrWarn(stateMachine, cannotReset);
  else if (applied > (isSameData ? log : earlier.log).applied)
    refuseOrWarn(stateMachine, "holds changes that an earlier node did not write, and has no `close`");
}

function refuseOrWarn(stateMachine: StateMachine, why: string, cause?: unknown): void {
  const message = `The state machine ${why}: create a new instance each time you start a node`;
  if (isBuiltIn(stateMachine) || runnerOf(stateMachine) !== undefined)
    throw new RaftLiteError("bad-state-machine", message, { cause });
  warn(
    `${message}. A reused instance applies commands twice, unless its \`open\` discards the earlier state`,
  );
}

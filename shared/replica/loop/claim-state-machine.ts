import { RaftLiteError } from "../../errors.ts";
import type { NodeId } from "../../raft/types.ts";
import type { LogStore } from "../../storage/log-store.ts";
import type { ReplicaOptions } from "../options.ts";
import type { Applier } from "../state-machine/applier.ts";
import type { StateMachine } from "../state-machine/state-machine.ts";

/**
 * A state machine instance serves one start of one node. A second node or start would apply its log on top of the state in
 * memory. Only a start that failed before its node ran leaves the instance to the next attempt.
 */

interface ClaimParts {
  readonly applier: Applier;
  readonly id: NodeId;
  readonly log: LogStore;
  readonly options: ReplicaOptions;
}

interface Claim {
  /** Identifies the node across its restarts from snapshots. */
  readonly node: object;
  readonly id: NodeId;
  /** The node's state, until the node runs. */
  opening: ClaimParts | null;
  hasFailed: boolean;
}

const claims = new WeakMap<StateMachine, Claim>();

/** Throws `bad-state-machine` if a node other than `node` uses the instance or has used it. */
export function checkUnclaimed(stateMachine: StateMachine, node?: object): void {
  const claim = claims.get(stateMachine);
  if (claim !== undefined && claim.node !== node && !claim.hasFailed) throw usedError(claim.id);
}

/** Reserves the state machine for `node`, which opens it next. Throws `bad-state-machine`. */
export function claimStateMachine(parts: ClaimParts, node: object): void {
  const { stateMachine } = parts.options;
  checkUnclaimed(stateMachine, node);
  const earlier = claims.get(stateMachine);
  if (earlier?.node === node) return;
  if (earlier?.opening) discardLoaded(earlier.opening, parts);
  claims.set(stateMachine, { node, id: parts.id, opening: parts, hasFailed: false });
}

/**
 * Records how a start has ended. If the node runs, no other node can ever use the instance. Does nothing after a restart
 * from a snapshot.
 */
export function settleClaim(parts: ClaimParts, outcome: "runs" | "failed"): void {
  const claim = claims.get(parts.options.stateMachine);
  if (claim?.opening !== parts) return;
  claim.hasFailed = outcome === "failed";
  if (outcome === "runs") claim.opening = null;
}

/** Discards the state that a failed start has loaded. Throws if opening the instance again would not replace that state. */
function discardLoaded(failed: ClaimParts, { options, log }: ClaimParts): void {
  const { stateMachine, storage } = options;
  const { applied, replayFrom } = failed.applier;
  // Entries that were applied on top of the stored state cannot be undone.
  if (applied > Math.max(replayFrom, failed.log.firstIndex - 1)) throw usedError(failed.id);
  stateMachine.close?.();
  // Only a state in memory that was restored from another data directory needs to be erased.
  if (!stateMachine.volatile || replayFrom === 0 || failed.log.storeId === log.storeId) return;
  if (stateMachine.erase === undefined) throw usedError(failed.id);
  stateMachine.erase(storage, 0);
}

function usedError(id: NodeId): RaftLiteError {
  const message =
    `This state machine instance was already used by node ${id}. Create a new instance for each node and each start, ` +
    "with create() or new. The stored data is kept";
  return new RaftLiteError("bad-state-machine", message);
}

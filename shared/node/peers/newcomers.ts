import type { NodeId } from "../../raft/types.ts";
import type { NodeContext } from "../node-context.ts";
import type { ExchangeRequest } from "../wire/messages.ts";
import type { PeerDirectory } from "./peer-directory.ts";
import type { Refusal } from "./peer-refusals.ts";

/** What a member does about a caller that does not have the cluster's log yet. */

/** The caller may ask to be taken into this node's cluster. Only the leader can do that; others say where it is. */
export function considerJoining(
  context: NodeContext,
  directory: PeerDirectory,
  request: ExchangeRequest,
  from: string | undefined,
): { readonly leaderAt?: string; readonly refused: Refusal | null } {
  const { raft } = context;
  if (directory.clusterId === null) return { refused: null };
  const missed = missedBy(context, directory, request);
  if (request.joins === undefined && missed === null) return { refused: null };
  const isExpected = directory.hasTakenIn(request) || directory.mayClaim(request);
  const learner = isExpected ? null : directory.learnerFor(request, from);
  const refused = learner !== null && "code" in learner ? learner : null;
  // A node that is not taken in must not keep the cluster awake.
  if (refused === null) context.wake();
  if (raft.role !== "Leader") {
    const named = raft.leader ?? missed;
    const leaderAt = named === null ? null : directory.addressOf(named);
    return { refused: null, ...(leaderAt !== null && { leaderAt }) };
  }
  if (learner !== null && !("code" in learner)) context.enqueue({ type: "join", learner });
  return { refused };
}

/**
 * A founder that is not bound yet hears only the nodes that it has found. Returns one that came later and needs to be heard: the
 * leader, or while there is none, any voter, because it may be the only one that can win.
 */
function missedBy(context: NodeContext, directory: PeerDirectory, request: ExchangeRequest): NodeId | null {
  if (request.clusterId !== null || !directory.hasTakenIn(request)) return null;
  const { raft, log, options } = context;
  const voters = directory.memberIds();
  if (raft.leader === null && !voters.includes(request.id)) return null;
  // This node's own list alone does not tell what the founder's has: it may have got the later voters with a restart.
  const founders = log.configurations[0]?.configuration.slots ?? [];
  const mayBeMissed = (id: NodeId) => !directory.lists(id) || !founders.some((slot) => slot.id === id);
  const later = (raft.leader === null ? voters : [raft.leader]).filter(
    (id) => id !== context.id && id !== request.id && mayBeMissed(id),
  );
  return later[later.length > 1 ? options.host.random32() % later.length : 0] ?? null;
}

import { statusCall } from "../../shared/client/calls/observe.ts";
import { getCall } from "../../shared/client/calls/reads.ts";
import type { Caller } from "../../shared/client/transport/call.ts";
import type { KnownNode } from "../../shared/client/transport/nodes.ts";
import { perform } from "../../shared/client/transport/perform.ts";
import { RaftLiteError } from "../../shared/errors.ts";

/** A load balancer may pick the same member twice by chance, so each URL is asked for its id several times. */
const ID_REQUESTS = 4;
export const CANNOT_COMPARE = "cannot compare the members";

export interface Member {
  readonly node: KnownNode;
  readonly id: string;
  readonly clusterId: string | null;
  /** The other members, including learners. */
  readonly peerIds: readonly string[];
}

/**
 * Returns the member behind each of the caller's URLs. Throws unless the URLs lead to all members of one cluster, each to a
 * different member, and to the same members as `earlier`.
 */
export async function identifyMembers(
  caller: Caller,
  prefix: string,
  earlier: readonly Member[] = [],
): Promise<Member[]> {
  const members: Member[] = [];
  for (const [at, node] of caller.nodes.all.entries()) {
    // A linearizable read makes the member catch up, so its status lists the current members. Any readable key will do.
    await perform(caller, { ...getCall(prefix || "-"), ask: node, failure: CANNOT_COMPARE }).catch(
      (error: unknown) => {
        if (!(error instanceof RaftLiteError) || error.code !== "forbidden" || prefix !== "") throw error;
        const advice = "specify a prefix that it can read, or use a token with read:*";
        throw new RaftLiteError("forbidden", `${CANNOT_COMPARE}: the token cannot read all keys; ${advice}`);
      },
    );
    const member = await identify(caller, node, earlier[at]);
    for (let count = 1; count < ID_REQUESTS; count++) await identify(caller, node, member);
    for (const other of members) {
      const both = `${other.node.url} and ${node.url}`;
      if (other.clusterId !== member.clusterId) throw cannotCompare(`${both} belong to different clusters`);
      if (other.id === member.id) throw cannotCompare(`${both} both point to member ${member.id}`);
    }
    members.push(member);
  }
  const missing = new Set(members.flatMap(({ peerIds }) => peerIds));
  for (const { id } of members) missing.delete(id);
  if (missing.size === 0) return members;
  throw cannotCompare(
    `no URL for ${[...missing].join(", ")}; every member must be running and listed in --url`,
  );
}

async function identify(caller: Caller, node: KnownNode, earlier: Member | undefined): Promise<Member> {
  const { node: id, raft } = await perform(caller, { ...statusCall(node, 0), failure: CANNOT_COMPARE });
  if (earlier !== undefined && earlier.id !== id)
    throw cannotCompare(
      `${node.url} responded as ${earlier.id} and then as ${id}; use each member's own URL`,
    );
  // A peer without an id is a listed address that has never joined.
  return { node, id, clusterId: raft.clusterId, peerIds: raft.peers.flatMap((peer) => peer.id ?? []) };
}

function cannotCompare(cause: string): RaftLiteError {
  return new RaftLiteError("cannot-compare", `${CANNOT_COMPARE}: ${cause}`);
}

import type { LabCluster } from "../cluster/cluster.ts";
import type { Cause } from "../evidence/rules.ts";
import { inTerm, seconds } from "../evidence/words.ts";

/** Detects a leader that has seen a higher term and has not stepped down. */
export function leaderThatStays({ observer: { traffic, last } }: LabCluster): Cause | undefined {
  for (const { id, role, term, askedMs } of last.values()) {
    if (role !== "Leader" || term === null) continue;
    const rpc = traffic.rpcs.findLast(
      ({ from, to, request, reply, endMs }) =>
        endMs < askedMs &&
        reply !== null &&
        ((from === id && (reply.term ?? 0) > term) ||
          (to === id && request.type === "append" && request.term! > term)),
    );
    if (rpc === undefined) continue;
    const higher = rpc.from === id ? rpc.reply!.term : rpc.request.term;
    return {
      text: `At ${seconds(rpc.endMs)} ${id} saw term ${higher}, but remained the leader${inTerm(term)}.`,
      rpcs: [rpc],
      hint: `Any node that sees a higher term, including a leader, must become a follower in that term. Check both the ${rpc.request.route} handler and the code that handles its reply.`,
    };
  }
  return undefined;
}

/** Detects a node that has accepted entries from a deposed leader. */
export function appendOfOldTerm({ observer: { traffic, safety } }: LabCluster): Cause | undefined {
  const accepted = traffic.ofType("append").filter(({ reply }) => reply?.isYes);
  const rpc = accepted.findLast(
    ({ to, atMs, request }) =>
      request.entries.length > 0 &&
      atMs > traffic.startedAt(to) &&
      ([...safety.leaders].some(
        ([term, leader]) => leader.id === to && term > request.term! && leader.atMs < atMs,
      ) ||
        accepted.some(
          (one) =>
            one.to === to &&
            one.request.term! > request.term! &&
            one.atMs > traffic.startedAt(to) &&
            one.endMs < atMs,
        )),
  );
  if (rpc === undefined) return undefined;
  return {
    rule: "keeps-committed",
    text: `At ${seconds(rpc.endMs)} ${rpc.to} accepted entries from ${rpc.from}${inTerm(rpc.request.term)}, although it had seen a later term.`,
    rpcs: [rpc],
    hint: `The ${rpc.request.route} handler must first reject any request whose term is lower than the node's own.`,
  };
}

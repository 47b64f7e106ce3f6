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
      text: `At ${seconds(rpc.endMs)} ${id} saw term ${higher}, and stayed the leader${inTerm(term)}.`,
      rpcs: [rpc],
      hint: `A higher term must make every node a follower of that term, also a leader. Check that in the handler of ${rpc.request.route}, and where its reply is read.`,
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
    text: `At ${seconds(rpc.endMs)} ${rpc.to} accepted entries of ${rpc.from}${inTerm(rpc.request.term)}, although it knew a later term.`,
    rpcs: [rpc],
    hint: `The handler of ${rpc.request.route} must first refuse a call whose term is lower than the node's own.`,
  };
}

import { need } from "./check.ts";
import { kindOf } from "./messages.ts";
import type { SoloNode } from "./solo-node.ts";

/** Learns how the program responds to each RPC, by sending the node its own requests in the name of a peer. */
export async function learnReplies(node: SoloNode): Promise<void> {
  const { B, C, samples } = node;
  const { rpc } = await node.until("A did not send a RequestVote that the lab can parse", () =>
    node.calls.find((call) => call.rpc.type === "vote" || call.rpc.type === "pre-vote"),
  );
  if (rpc.type === "pre-vote") {
    const reply = await node.send(B, samples.requests.get("pre-vote")!, { term: rpc.term });
    need(reply.isYes, "A rejected a pre-vote from a candidate with the same log");
    samples.add("yes", reply);
    await node.callAbove("vote");
  }
  const yes = await node.getVote(B);
  const term = yes.request.rpc.term!;
  samples.add("yes", yes);
  samples.votesInOwnTerm = (await node.ask(B, term)).isYes!;
  const no = await node.ask(C, term);
  samples.refusesSecondVote = !no.isYes;
  if (!no.isYes) samples.add("no", no);
  const stale = await node.ask(C, term - 1);
  // A node that does not test the term may still refuse for its votedFor.
  if (!stale.isYes || !no.isYes) samples.add("stale", stale.isYes ? no : stale);
  await node.elect(B);
  // A second kind of vote request may be a pre-vote that the lab has taken for a real one.
  for (const peer of [B, C]) {
    const kinds = node.calls.filter((call) => call.to === peer && call.rpc.type === "vote").map(kindOf);
    need(new Set(kinds).size <= 1, "A sends two kinds of RequestVote");
  }
  const oldTerm = node.laterTerm(B);
  const success = await node.append(C, node.laterTerm(C));
  samples.add("yes", success);
  const refusal = await node.send(B, samples.requests.get("append")!, { term: oldTerm, entries: [] });
  if (!refusal.isYes) samples.add("stale", refusal);
  samples.votesInOwnTerm ||= (await node.termAfter(refusal)) === C.term && (await node.ask(C, C.term)).isYes!;
}

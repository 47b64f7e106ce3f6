import { need } from "./check.ts";
import { kindOf } from "./messages.ts";
import type { SoloNode } from "./solo-node.ts";

/**
 * Learns how the program responds to each RPC, by sending the node its own requests in the name of a peer. Each step needs
 * the requests that the node has sent during the earlier ones.
 */
export async function learnReplies(node: SoloNode): Promise<void> {
  await learnPreVote(node);
  const term = await learnGrantedVote(node);
  await learnRefusedVotes(node, term);
  // Only a leader sends an AppendEntries that the lab can copy.
  await node.elect(node.B);
  needOneKindOfVote(node);
  await learnAppendReplies(node);
}

/** Waits for the node's first RequestVote. If it begins with a pre-vote, learns how it grants one. */
async function learnPreVote(node: SoloNode): Promise<void> {
  const { B, samples } = node;
  const { rpc } = await node.until("A did not send a RequestVote that the lab can parse", () =>
    node.calls.find((call) => call.rpc.type === "vote" || call.rpc.type === "pre-vote"),
  );
  if (rpc.type !== "pre-vote") return;
  const reply = await node.send(B, samples.requests.get("pre-vote")!, { term: rpc.term });
  need(reply.isYes, "A rejected a pre-vote from a candidate with the same log");
  samples.add("yes", reply);
  await node.callAbove("vote");
}

/** Gets the node's vote for B, and asks for it again. Returns the term of that vote. */
async function learnGrantedVote(node: SoloNode): Promise<number> {
  const { B, samples } = node;
  const granted = await node.getVote(B);
  const term = granted.request.rpc.term!;
  samples.add("yes", granted);
  const repeated = await node.ask(B, term);
  samples.votesInOwnTerm = repeated.isYes!;
  return term;
}

/** Asks for a vote for C: in `term`, in which the node has voted for B, and in the term before. */
async function learnRefusedVotes(node: SoloNode, term: number): Promise<void> {
  const { C, samples } = node;
  const second = await node.ask(C, term);
  samples.refusesSecondVote = !second.isYes;
  if (!second.isYes) samples.add("no", second);
  const stale = await node.ask(C, term - 1);
  if (!stale.isYes) samples.add("stale", stale);
  // A node that does not test the term may still refuse for its votedFor.
  else if (!second.isYes) samples.add("stale", second);
}

/** A second kind of vote request may be a pre-vote that the lab has taken for a real one. */
function needOneKindOfVote({ B, C, calls }: SoloNode): void {
  for (const peer of [B, C]) {
    const kinds = calls.filter((call) => call.to === peer && call.rpc.type === "vote").map(kindOf);
    need(new Set(kinds).size <= 1, "A sends two kinds of RequestVote");
  }
}

/** Sends an AppendEntries from C as the new leader, and one from B as the leader of an earlier term. */
async function learnAppendReplies(node: SoloNode): Promise<void> {
  const { B, C, samples } = node;
  const oldTerm = node.laterTerm(B);
  samples.add("yes", await node.append(C, node.laterTerm(C)));
  const stale = await node.send(B, samples.requests.get("append")!, { term: oldTerm, entries: [] });
  if (!stale.isYes) samples.add("stale", stale);
  // A node that refuses to repeat a vote may still vote in a term that it has reached without voting.
  samples.votesInOwnTerm ||= (await node.termAfter(stale)) === C.term && (await node.ask(C, C.term)).isYes!;
}

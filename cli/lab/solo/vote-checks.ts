import { setTimeout as sleep } from "node:timers/promises";
import type { VoteRule } from "../cluster/findings.ts";
import type { Check, Finding } from "./check.ts";
import { need, retryUnless, Skip } from "./check.ts";
import { kindOf } from "./messages.ts";
import type { NodeCall } from "./played-peer.ts";
import { ALL, PRE_VOTES } from "./played-peer.ts";
import type { SoloNode } from "./solo-node.ts";

/** A node that ignores a reply looks like one whose call has just timed out. So `term-from-reply` needs this many rounds. */
const ROUNDS = 10;
/** The node's own elections cannot bridge this many terms. */
const FAR_TERMS = 1000;
/** How long the node gets to handle a reply before it is asked for its term. A slower node only takes another round. */
const HANDLING_MS = 30;
/** In how many elections the lab tries to deliver a late vote before the node's call times out. */
const LATE_VOTES = 3;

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
  const no = await node.ask(C, term);
  if (!no.isYes) samples.add("no", no);
  const stale = await node.ask(C, term - 1);
  if (!stale.isYes) samples.add("stale", stale);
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
  samples.add("stale", refusal.isYes ? success : refusal);
}

/**
 * Delays B's vote until `meanwhile` has moved the node to a later term, which it returns. Resolves with undefined if the node
 * stopped waiting for the vote before that.
 */
async function lateVote(
  node: SoloNode,
  meanwhile: (term: number) => Promise<number>,
): Promise<Finding | undefined> {
  const delay = Promise.withResolvers<void>();
  const { B } = node;
  const oldTerm = B.term;
  let vote: NodeCall | undefined;
  B.gets = (call) => {
    if (vote !== undefined || call.rpc.type !== "vote" || call.rpc.term! <= oldTerm) return PRE_VOTES(call);
    vote = call;
    return delay.promise;
  };
  const late = await node.until("A did not send a RequestVote", () => vote);
  const term = late.rpc.term!;
  node.shown = [late];
  const laterTerm = await meanwhile(term);
  if (!late.isOpen()) return undefined;
  delay.resolve();
  const next = await node.until("A stopped sending requests", () =>
    node.calls.find(
      ({ rpc }) =>
        (rpc.type === "append" && rpc.term! > term) || (rpc.type === "vote" && rpc.term! > laterTerm),
    ),
  );
  if (next.rpc.type === "vote") return late.isAnswered ? null : undefined;
  node.shown.push(next);
  return `B's vote for term ${term} arrived after A had moved on to term ${laterTerm}. A then sent AppendEntries in term ${next.rpc.term}, in which no peer had voted for it`;
}

/** Lets both peers refuse every call with a much higher term, until the node has adopted it. C has lost the election of `term`. */
async function refuseCalls(node: SoloNode, term: number, rpcName: string): Promise<Finding> {
  const higher = node.laterTerm(node.B, FAR_TERMS);
  node.B.gets = ALL;
  node.C.gets = ALL;
  for (let round = 0; round < ROUNDS; round++) {
    const from = node.calls.length;
    const refused = await node.until("A stopped sending RPCs to its peers", () =>
      node.calls.slice(from).find(({ isAnswered }) => isAnswered),
    );
    node.shown = [refused];
    await sleep(HANDLING_MS);
    const said = (await node.ask(node.C, term)).term ?? 0;
    if (said >= higher) return null;
    need(said >= term && refused.rpc.type !== "pre-vote", "A did not report its term");
  }
  return `B and C rejected A's ${rpcName} with term ${higher}. After ${ROUNDS} rounds of such replies, A still had a lower term`;
}

export const VOTE_CHECKS: Record<VoteRule, Check<SoloNode>> = {
  "term-from-vote": {
    expected: "Adopt a higher term from RequestVote before deciding on the vote.",
    cost: "A node that keeps its old term still follows the old leader, which can then commit entries that the new leader lacks.",
    async run(node) {
      const term = (await node.getVote(node.B)).request.rpc.term!;
      const again = await node.ask(node.B, term);
      need(again.term !== null, "A's replies have no term");
      if (again.term >= term) return null;
      return `B requested a vote in term ${term}, and A granted it. When the request arrived again, A was still in term ${again.term}`;
    },
  },
  "refuses-old-candidate": {
    expected: "Reject a RequestVote whose term is lower than currentTerm.",
    cost: "The node may already have voted in that old term, so the term can have two leaders.",
    async run(node) {
      const { B, C } = node;
      const granted = (term: number, id: string) =>
        `A was in term ${term} when a RequestVote for term ${term - 1} arrived from ${id}, and A granted its vote`;
      // C's own earlier request passes a check of votedFor.
      const vote = await node.getVote(C);
      const voted = vote.request.rpc.term!;
      if (vote.term === voted && (await node.ask(C, voted - 1)).isYes) return granted(voted, "C");
      const term = node.laterTerm(C);
      node.shown = [];
      await node.append(C, term);
      return (await node.ask(B, term - 1)).isYes ? granted(term, "B") : null;
    },
  },
  "votes-for-itself": {
    expected:
      "Set votedFor to the node's own ID when it starts an election, and reject other candidates in that term.",
    cost: "Two candidates can vote for each other, and both become leader in the same term.",
    async run(node) {
      const own = await node.callAbove("vote");
      const term = own.rpc.term!;
      node.shown.push(own);
      const reply = await node.ask(node.B, term);
      retryUnless((reply.term ?? term) === term, "A started another election");
      return reply.isYes ? `A requested votes in term ${term}, and then voted for B in the same term` : null;
    },
  },
  "saves-vote": {
    expected: "Write votedFor to disk before replying to RequestVote, and load it at startup.",
    cost: "A node that crashes during an election can vote twice, so the term can have two leaders.",
    async run(node) {
      const term = (await node.getVote(node.B)).request.rpc.term!;
      await node.restart();
      const reply = await node.ask(node.C, term);
      retryUnless((reply.term ?? term) === term, "A was in a different term after its restart");
      if (reply.isYes)
        return `A voted for B in term ${term}, was killed and restarted, and then voted for C in the same term`;
      // The refusal shows nothing if the node ignores all candidates for now.
      const hasVoted = (await node.ask(node.B, term)).isYes;
      need(
        hasVoted || (await node.ask(node.C, node.laterTerm(node.C))).isYes,
        "A ignores candidates after a restart",
      );
      return null;
    },
  },
  "ignores-late-votes": {
    expected:
      "When a vote arrives, count it only if the node is still a candidate, and still in the term of that request.",
    cost: "The node becomes leader without a majority, so a term can have two leaders, which overwrite each other's entries.",
    async run(node) {
      // This finds a program that rechecks nothing.
      const asFollower = await lateVote(node, async () => {
        const term = node.laterTerm(node.C);
        await node.append(node.C, term);
        return term;
      });
      if (asFollower) return asFollower;
      // This finds one that rechecks its role but not its term, if its calls can outlast an election timeout.
      for (let attempt = 0; attempt < LATE_VOTES; attempt++) {
        const asCandidate = await lateVote(node, async (term) => {
          const next = await node.callAbove("vote", term);
          node.shown.push(next);
          return next.rpc.term!;
        });
        if (asCandidate !== undefined) return asCandidate;
      }
      if (asFollower === undefined) throw new Skip("A does not wait long enough for the lab to delay a vote");
      return null;
    },
  },
  "term-from-reply": {
    expected:
      "Compare the term of every reply with currentTerm. If it is higher, adopt it and become a follower.",
    cost: "An outdated leader keeps accepting writes that can never commit, and an outdated candidate keeps losing elections.",
    async run(node) {
      const term = (await node.elect(node.B)).rpc.term!;
      need(
        node.samples.reply(node.samples.requests.get("append")!, "stale")?.term,
        "A's replies have no term",
      );
      const asLeader = await refuseCalls(node, term, "AppendEntries");
      // With pre-vote, a node that is behind never sends a real RequestVote.
      if (asLeader !== null || node.samples.requests.has("pre-vote")) return asLeader;
      return await refuseCalls(node, term, "RequestVote");
    },
  },
};

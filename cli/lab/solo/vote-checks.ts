import { setTimeout as sleep } from "node:timers/promises";
import type { VoteRule } from "../cluster/findings.ts";
import type { Check, Finding } from "./check.ts";
import { need, retryUnless } from "./check.ts";
import { lateVotes } from "./late-votes.ts";
import type { SampleReply } from "./messages.ts";
import { ALL, NONE } from "./played-peer.ts";
import type { SoloNode } from "./solo-node.ts";
import { HANDLING_MS } from "./solo-node.ts";

/** A node that ignores a reply looks like one whose call has just timed out. So `term-from-reply` needs this many rounds. */
const ROUNDS = 10;
/** The node's own elections cannot bridge this many terms. */
const FAR_TERMS = 1000;
/** For how long a candidate is asked for its vote, because it may forget its own when it loses the election. */
const CANDIDACY_MS = 3000;
const NO_TERM = "neither A's replies nor /status have a term";
const ONLY_HIGHER_TERMS =
  "A never voted in a term that it had already reached, so its refusal proves nothing";

/** Lets both peers refuse every call with a much higher term, until the node has adopted it. C has lost the election of `term`. */
async function refuseCalls(node: SoloNode, term: number, type: "append" | "vote"): Promise<Finding> {
  const { samples } = node;
  const name = type === "append" ? "AppendEntries" : "RequestVote";
  const refusal = samples.reply(samples.requests.get(type)!, "stale");
  need(refusal, `A accepts ${name} of an older term, so the lab has no refusal to imitate`);
  need(refusal.term !== null, `the reply to ${name} has no term`);
  const higher = node.laterTerm(node.B, FAR_TERMS);
  const first = node.calls.length;
  node.B.gets = ALL;
  node.C.gets = ALL;
  for (let round = 0; round < ROUNDS; round++) {
    const from = node.calls.length;
    const refused = await node.until("A stopped sending RPCs to its peers", () =>
      node.calls.slice(from).find(({ isAnswered }) => isAnswered),
    );
    node.shown = [refused];
    await sleep(HANDLING_MS);
    const reply = await node.ask(node.C, term);
    const said = Math.max(reply.term ?? 0, (await node.termAfter(reply)) ?? 0);
    if (said >= higher) {
      const refusals = node.calls
        .slice(first)
        .filter(({ isAnswered, rpc }) => isAnswered && rpc.term! < higher);
      retryUnless(
        type === "vote" || refusals.every(({ rpc }) => rpc.type === type),
        "A adopted the term only after it had started an election",
      );
      return null;
    }
    need(said >= term && refused.rpc.type !== "pre-vote", "A did not report its term");
  }
  return `B and C rejected A's ${name} with term ${higher}. After ${ROUNDS} rounds of such replies, A still had a lower term`;
}

/**
 * C's RequestVote for the term before the node's arrives late. Returns undefined if the node's refusal proves nothing, because
 * it also refuses the same request in the right term. `last` is the node's latest reply.
 */
async function askInOldTerm(node: SoloNode, last: SampleReply): Promise<Finding | undefined> {
  const term = last.request.rpc.term!;
  const own = await node.termAfter(last);
  if ((await node.ask(node.C, term - 1)).isYes) {
    need(own !== null, NO_TERM);
    if (own !== term) return undefined;
    return `A was in term ${term} when a RequestVote for term ${term - 1} arrived from C, and A granted its vote`;
  }
  return (await node.ask(node.C, term)).isYes ? null : undefined;
}

/** Retries the check if the node may have refused only because it has left the term of the request. */
async function needSameTerm(node: SoloNode, refusal: SampleReply): Promise<void> {
  const own = refusal.term ?? (await node.termAfter(refusal));
  need(own !== null, NO_TERM);
  retryUnless(own === refusal.request.rpc.term, "A was in another term when it refused");
}

export const VOTE_CHECKS: Record<VoteRule, Check<SoloNode>> = {
  "term-from-vote": {
    expected:
      "If a RequestVote has a higher term, first set currentTerm to it, clear votedFor and become a follower. Then decide on the vote.",
    cost: "A node that keeps its old term still follows the old leader, which can then commit entries that the new leader lacks.",
    async run(node) {
      const { B, C } = node;
      // The reply to a pre-vote would also tell the node the term.
      B.gets = C.gets = NONE;
      const term = (await node.getVote(B)).request.rpc.term!;
      const granted = `B requested a vote in term ${term}, and A granted it`;
      const again = await node.ask(B, term);
      if ((again.term ?? term) < term)
        return `${granted}. When the request arrived again, A was still in term ${again.term}`;
      // A reply may lack the term, or echo the request's, so only /status or the node's own requests confirm the rule.
      if (((await node.status())?.term ?? 0) >= term) return null;
      // /status may lag behind the node, so only an election breaks the rule. One more may have begun before the vote.
      await node.until("A did not send a RequestVote", () => node.calls.some(({ rpc }) => rpc.term !== null));
      const old = Math.min(term - 1, Math.max(...node.calls.map(({ rpc }) => rpc.term ?? 0)) + 1);
      const next = await node.until("A did not send a RequestVote", () =>
        node.calls.find(({ rpc }) => rpc.term! > old),
      );
      node.shown.push(next);
      return next.rpc.term! < term ? `${granted}. A then started an election in term ${next.rpc.term}` : null;
    },
  },
  "refuses-old-candidate": {
    expected:
      "Reject a RequestVote whose term is lower than currentTerm before you look at votedFor, and leave currentTerm and votedFor unchanged.",
    cost: "The node may already have voted in that old term, so the term can have two leaders.",
    async run(node) {
      const { C } = node;
      node.needRefusals();
      // The node has no vote to remember yet. The heartbeat is sent twice, because a reply may carry the term from before.
      const term = node.laterTerm(C);
      await node.append(C, term);
      const unvoted = await askInOldTerm(node, await node.append(C, term));
      if (unvoted) return unvoted;
      // This finds a node that ignores candidates while it has a leader, or one that never refuses the same candidate.
      node.shown = [];
      const vote = await node.getVote(C);
      const voted = await askInOldTerm(node, await node.ask(C, vote.request.rpc.term!));
      retryUnless(unvoted === null || voted !== undefined, ONLY_HIGHER_TERMS);
      return voted ?? null;
    },
  },
  "votes-for-itself": {
    expected:
      "Set votedFor to the node's own ID when it starts an election. Clear it only when currentTerm increases, not when the node loses the election or steps down. While it is set, reject other candidates.",
    cost: "Two candidates can vote for each other, and both become leader in the same term.",
    async run(node) {
      const { B, C } = node;
      node.needRefusals();
      const own = await node.callAbove("vote");
      const term = own.rpc.term!;
      const endMs = performance.now() + CANDIDACY_MS;
      for (
        let round = 0;
        round === 0 || (node.highestOwnTerm === term && performance.now() < endMs);
        round++
      ) {
        node.shown = [own];
        const reply = await node.ask(B, term);
        if (reply.isYes && ((await node.termAfter(reply)) ?? term) <= term)
          return `A requested votes in term ${term}, and then voted for B in the same term`;
        retryUnless(!reply.isYes, "A started another election");
        if (round === 0) await needSameTerm(node, reply);
        await sleep(HANDLING_MS);
      }
      need(node.samples.votesInOwnTerm, ONLY_HIGHER_TERMS);
      // A candidate may refuse because of its role, so C wins the next election. A vote for the winner is harmless.
      const next = (await node.callAbove("vote", term)).rpc.term!;
      await node.append(C, next);
      need(
        !(await node.ask(C, next)).isYes,
        "A did not keep its own vote after it stepped down in the same term",
      );
      return null;
    },
  },
  "saves-vote": {
    expected:
      "Write currentTerm and votedFor to disk whenever either changes, before you send a reply or request. Load both at startup.",
    cost: "A node that crashes during an election can vote twice, so the term can have two leaders.",
    async run(node) {
      node.needRefusals();
      const term = (await node.getVote(node.B)).request.rpc.term!;
      await node.restart();
      const reply = await node.ask(node.C, term);
      if (reply.isYes && ((await node.termAfter(reply)) ?? term) <= term)
        return `A voted for B in term ${term}, was killed and restarted, and then voted for C in the same term`;
      retryUnless(!reply.isYes, "A started an election after its restart");
      if ((await node.ask(node.B, term)).isYes) return null;
      // The node refuses even its own choice, so it may have another reason.
      await needSameTerm(node, reply);
      need(node.samples.votesInOwnTerm, ONLY_HIGHER_TERMS);
      need((await node.ask(node.C, node.laterTerm(node.C))).isYes, "A ignores candidates after a restart");
      return null;
    },
  },
  "ignores-late-votes": {
    expected:
      "Count a vote only if the node is still a candidate in the term of that request. Check both again, under the lock, directly before the node becomes leader, because they can change while it waits for another peer.",
    cost: "The node becomes leader without a majority, so a term can have two leaders, which overwrite each other's entries.",
    run: lateVotes,
  },
  "term-from-reply": {
    expected:
      "Compare the term of every reply, to AppendEntries and to RequestVote, with currentTerm. If it is higher, set currentTerm to it, clear votedFor, become a follower and restart the election timer.",
    cost: "An outdated leader keeps accepting writes that can never commit, and an outdated candidate keeps losing elections.",
    async run(node) {
      const term = (await node.elect(node.B)).rpc.term!;
      const asLeader = await refuseCalls(node, term, "append");
      // With pre-vote, a node that is behind never sends a real RequestVote.
      if (asLeader !== null || node.samples.requests.has("pre-vote")) return asLeader;
      return await refuseCalls(node, term, "vote");
    },
  },
};

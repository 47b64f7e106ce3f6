import { setTimeout as sleep } from "node:timers/promises";
import type { Finding } from "./check.ts";
import { need, retryUnless } from "./check.ts";
import type { NodeCall } from "./played-peer.ts";
import { PRE_VOTES } from "./played-peer.ts";
import type { SoloNode } from "./solo-node.ts";
import { HANDLING_MS } from "./solo-node.ts";

/** In how many elections the lab tries to deliver a late vote before the node's call times out. */
const ELECTIONS = 3;
const IMPATIENT = "A does not wait long enough for the lab to delay a vote";

/** A vote that a peer has granted, and that the lab has not delivered yet. */
interface HeldVote {
  readonly call: NodeCall;
  readonly deliver: () => void;
}

/** The check of `ignores-late-votes`. */
export async function lateVotes(node: SoloNode): Promise<Finding> {
  // This finds a program that rechecks nothing.
  const first = await holdVote(node);
  const asFollower = await deliverLate(node, first, await depose(node));
  if (asFollower) return asFollower;
  // This finds one that rechecks its role but not its term, if its calls can outlast an election timeout.
  let asCandidate: Finding | undefined;
  for (let election = 0; election < ELECTIONS && asCandidate === undefined; election++) {
    const vote = await holdVote(node);
    const next = await node.callAbove("vote", vote.call.rpc.term!);
    node.shown.push(next);
    asCandidate = await deliverLate(node, vote, next.rpc.term!);
  }
  if (asCandidate) return asCandidate;
  const afterMajority = await lateSecondVote(node);
  if (afterMajority) return afterMajority;
  need(asFollower === null || asCandidate === null, IMPATIENT);
  retryUnless(afterMajority === null, IMPATIENT);
  return null;
}

/** Lets B grant its vote in the node's next election, and holds back the reply. */
async function holdVote(node: SoloNode): Promise<HeldVote> {
  const { promise, resolve: deliver } = Promise.withResolvers<void>();
  const oldTerm = node.B.term;
  let held: NodeCall | undefined;
  node.B.gets = (call) => {
    if (held !== undefined || call.rpc.type !== "vote" || call.rpc.term! <= oldTerm) return PRE_VOTES(call);
    held = call;
    return promise;
  };
  const call = await node.until("A did not send a RequestVote", () => held);
  node.shown = [call];
  return { call, deliver };
}

/** C wins a later election, and sends a heartbeat. Returns its term. */
async function depose(node: SoloNode): Promise<number> {
  const term = node.laterTerm(node.C);
  await node.append(node.C, term);
  return term;
}

/** Delivers a vote to a node that has moved on to `laterTerm`. Returns undefined if the node no longer waits for it. */
async function deliverLate(
  node: SoloNode,
  { call, deliver }: HeldVote,
  laterTerm: number,
): Promise<Finding | undefined> {
  const term = call.rpc.term!;
  if (!call.isOpen()) return undefined;
  deliver();
  const next = await node.until("A did not send a RequestVote", () =>
    node.calls.find(
      ({ rpc }) =>
        (rpc.type === "append" && rpc.term! > term) || (rpc.type === "vote" && rpc.term! > laterTerm),
    ),
  );
  if (next.rpc.type === "vote") return call.isAnswered ? null : undefined;
  node.shown.push(next);
  return `${call.to.id}'s vote for term ${term} arrived after A had moved on to term ${laterTerm}. A then sent AppendEntries in term ${next.rpc.term}, in which no peer had voted for it`;
}

/** Whether the node closed a call long before its timeout, as a winner may that needs no more votes. */
function wasCancelled({ calls }: SoloNode, call: NodeCall): boolean {
  return calls.some((other) => other.rpc.type === "vote" && other.waitedMs() > 4 * call.waitedMs());
}

/** Finds a program that checks each vote, but becomes leader only after the last reply, and does not check again. */
async function lateSecondVote(node: SoloNode): Promise<Finding | undefined> {
  const { B, C } = node;
  const { promise, resolve: deliver } = Promise.withResolvers<void>();
  const oldTerm = Math.max(B.term, node.highestOwnTerm);
  const votes: NodeCall[] = [];
  B.gets = C.gets = (call) => {
    const { type, term } = call.rpc;
    const isWanted =
      type === "vote" && term! > oldTerm && votes.every(({ rpc, to }) => rpc.term === term && to !== call.to);
    return isWanted ? votes.push(call) === 1 || promise : PRE_VOTES(call);
  };
  const timely = await node.until("A did not send a RequestVote", () => votes[0]);
  const term = timely.rpc.term!;
  const hasLed = (): boolean => node.calls.some(({ rpc }) => rpc.type === "append" && rpc.term === term);
  await node.until(
    "A did not become leader",
    () => votes.length > 1 || hasLed() || node.highestOwnTerm > term,
  );
  await sleep(HANDLING_MS);
  const late = votes[1];
  // A node that leads at once has not waited for the second reply.
  if (hasLed() || (await node.status())?.role === "Leader")
    return late === undefined || late.isOpen() || wasCancelled(node, late) ? null : undefined;
  if (late === undefined) return undefined;
  node.shown = [timely, late];
  const finding = await deliverLate(node, { call: late, deliver }, await depose(node));
  if (hasLed()) return undefined;
  return finding && `${timely.to.id} voted for A in time, but A waited for the other reply. ${finding}`;
}

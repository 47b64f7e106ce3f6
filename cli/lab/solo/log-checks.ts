import type { LogRule } from "../cluster/findings.ts";
import type { Check, Finding } from "./check.ts";
import { need, retryUnless } from "./check.ts";
import { rawEntries } from "./messages.ts";
import type { NodeCall } from "./played-peer.ts";
import { ALL, PRE_VOTES } from "./played-peer.ts";
import type { SoloLog } from "./solo-log.ts";
import { COMMANDS, positionOf } from "./solo-log.ts";
import type { SoloNode } from "./solo-node.ts";

/** A leader that accepts concurrent writes appends them within this many RPCs or this time, whichever is longer. */
const WRITE_ROUNDS = 8;
const WRITE_MS = 2000;
const NO_POSITION = "AppendEntries has no prevLogIndex";

/** Holds back B's reply to the first call that `isWanted` accepts. All other calls to B are lost. */
function holdReply(
  { B }: SoloNode,
  isWanted: (call: NodeCall) => boolean,
): { call?: NodeCall; deliver(): void } {
  const { promise, resolve } = Promise.withResolvers<void>();
  const held: { call?: NodeCall; deliver(): void } = { deliver: resolve };
  B.gets = (call) => {
    if (held.call !== undefined || !isWanted(call)) return false;
    held.call = call;
    return promise;
  };
  return held;
}

/** Returns `finding` if the node has committed more than `count` entries. */
async function ifCommittedBeyond(log: SoloLog, count: number, finding: string): Promise<Finding> {
  const committed = await log.committed();
  log.node.shown.push(committed.proof);
  return committed.count > count ? finding : null;
}

/** Skips the check unless the node votes for B, whose log is shorter than its own but ends in a later term. */
async function needVoteForShorterLog(log: SoloLog): Promise<void> {
  const { node } = log;
  const { B } = node;
  await node.elect(B, B.term);
  const count = B.log.length;
  log.submit("x");
  log.submit("y");
  const endMs = performance.now() + WRITE_MS;
  await node.moreCalls(B, WRITE_ROUNDS);
  while (!(await log.has("y"))) {
    need(performance.now() < endMs, "A accepts only one write at a time");
    await node.moreCalls(B, 1);
  }
  const middle = node.laterTerm(B);
  B.log.push(log.entry("x", middle, count + 1));
  B.gets = PRE_VOTES;
  await log.append(B, middle, count, count);
  const own = await node.callAbove("vote", middle);
  need(node.samples.position(own, "lastLogIndex") > B.log.length, "A did not keep two uncommitted writes");
  retryUnless(
    (await log.ask(B, node.laterTerm(B))).isYes,
    "A refused a candidate whose log is shorter but ends in a later term. Compare lengths only if the last terms are equal",
  );
}

/** B has an entry of its own, and reports its whole log in the reply to a heartbeat. */
async function countsForeignEntry(log: SoloLog): Promise<Finding> {
  const { node } = log;
  await node.fresh();
  const { B, C } = node;
  const oldTerm = node.laterTerm(B);
  await log.append(B, oldTerm, 0, 0);
  B.log.push(log.entry("y", oldTerm, 1));
  const first = await node.elect(C, oldTerm);
  need(
    first.rpc.entries.length === 0 && B.fits(first),
    "a success reports the follower's log length, which the leader must not use as matchIndex",
  );
  C.gets = PRE_VOTES;
  const held = holdReply(node, ({ rpc }) => rpc.type === "append" && rpc.entries.length === 0);
  const call = await node.until("A sent no heartbeat to B", () => held.call);
  node.shown = [call];
  log.submit("x");
  await node.until(`A did not append ${COMMANDS.x}`, () => log.has("x"));
  need((await log.committed()).count === 0, `A committed ${COMMANDS.x} before any peer acknowledged it`);
  held.deliver();
  await node.moreCalls(B, 3);
  retryUnless(call.isAnswered, "A's heartbeat timed out before the write");
  const finding = `B had an uncommitted entry from term ${oldTerm}, and reported its own log length in the reply to a heartbeat. A then committed ${COMMANDS.x}, which no peer has`;
  return await ifCommittedBeyond(log, 0, finding);
}

export const LOG_CHECKS: Record<LogRule, Check<SoloLog>> = {
  "keeps-matching": {
    expected:
      "Compare each new entry with the entry at its index, which follows from prevLogIndex. Keep an entry that has the same term. Only if the terms differ, remove it and all that follow. A heartbeat removes nothing.",
    cost: "The leader has counted the removed entry toward a majority, so an acknowledged write can be lost.",
    async run(log) {
      const { B } = log.node;
      const term = await log.lead(B);
      const start = await log.send(B, term, "x");
      await log.send(B, term, "y");
      await log.append(B, term, start, start + 1);
      await log.append(B, term, start, start);
      const length = (await log.length(term)) - start;
      need(length <= 2, "A appended an entry twice");
      if (length === 2) return null;
      return `A acknowledged ${COMMANDS.x} and then ${COMMANDS.y}. After two earlier AppendEntries arrived late, A had dropped ${COMMANDS.y}`;
    },
  },
  "appends-once": {
    expected:
      "The entries of a request belong directly after prevLogIndex, so the leader must send that field. Skip each entry that the log already has at its index with the same term. If the term differs, remove that entry and all that follow. Then append the rest.",
    cost: "A retry after a lost reply applies a command twice, and shifts all later entries on this node.",
    async run(log) {
      const { B } = log.node;
      const term = await log.lead(B);
      const start = B.log.length;
      // A program may treat the start of the log specially, so a second entry is repeated too.
      for (const key of ["x", "y"] as const) {
        const at = await log.send(B, term, key);
        await log.append(B, term, at, at + 1);
      }
      const length = (await log.length(term)) - start;
      need(length >= 2, "A lost an entry");
      if (length === 2) return null;
      return `The AppendEntries with ${COMMANDS.x} and the one with ${COMMANDS.y} each arrived twice, and A then had ${length} entries instead of 2`;
    },
  },
  "compares-last-terms": {
    expected:
      "A candidate's log is up to date if its last term is higher than the voter's, whatever its length. Compare lengths only if the last terms are equal. Reject all other candidates.",
    cost: "A former leader with many uncommitted entries can be elected and overwrite committed ones.",
    async run(log) {
      const { node } = log;
      const { B, C } = node;
      need(log.voteObstacle === null, log.voteObstacle!);
      node.needRefusals();
      const oldTerm = node.laterTerm(C);
      await log.append(C, oldTerm, 0, 0);
      await node.elect(B, oldTerm);
      const x = await log.replicate("x", B);
      C.log = Array.from({ length: x + 2 }, (_, at) => log.entry("y", oldTerm, at + 1));
      B.gets = PRE_VOTES;
      const middle = node.laterTerm(B);
      await log.append(B, middle, x, x);
      const own = await node.callAbove("vote", middle);
      need(own.rpc.lastLogTerm === B.termAt(x), `A lost ${COMMANDS.x}`);
      node.shown = [own];
      const term = node.laterTerm(B);
      if ((await log.ask(C, term)).isYes)
        return `A had committed ${COMMANDS.x} in term ${B.termAt(x)}. It then voted for C, whose log is longer but ends in term ${oldTerm}`;
      retryUnless((await log.ask(B, term)).isYes, "A did not vote for a candidate with the same log");
      await needVoteForShorterLog(log);
      return null;
    },
  },
  "counts-sent": {
    expected:
      "After a success in the current term, raise matchIndex to prevLogIndex plus the number of entries in that request, as it was sent. Do not use the length of the leader's or the follower's log. Commit only up to a matchIndex that a majority has reached.",
    cost: "The leader acknowledges a write that only it has, and the write is lost if it crashes.",
    async run(log) {
      const { node } = log;
      const { B } = node;
      await node.elect(B);
      B.gets = ALL;
      await node.moreCalls(B, 3);
      const held = holdReply(node, (call) => positionOf("x", rawEntries(call)) > 0);
      // Let the last success arrive first, because it would set off the fault too early.
      await node.moreCalls(B, 1);
      await log.write("x");
      const call = await node.until(`B did not receive ${COMMANDS.x}`, () => held.call);
      const x = positionOf("x", B.log);
      node.shown.push(call);
      log.submit("y");
      await node.until(
        "A accepts only one write at a time",
        async () => !call.isOpen() || (await log.has("y")),
      );
      retryUnless(call.isOpen(), "A's RPC timed out before the second write");
      retryUnless(
        (await log.committed()).count < x,
        `A committed ${COMMANDS.x} before any peer acknowledged it`,
      );
      held.deliver();
      await node.until(`A did not commit ${COMMANDS.x}`, async () => (await log.committed()).count >= x);
      // The fault may also be in the handler for heartbeats.
      B.gets = (next) => next.rpc.entries.length === 0 && B.fits(next);
      await node.moreCalls(B, 3);
      const finding = `A sent ${COMMANDS.x} to B, and appended ${COMMANDS.y} before the reply arrived. It then committed ${COMMANDS.y}, which no peer has`;
      const found = await ifCommittedBeyond(log, x, finding);
      return found === null && node.samples.measuring.length > 0 ? await countsForeignEntry(log) : found;
    },
  },
  "commits-own-term": {
    expected:
      "Advance commitIndex to the highest index that a majority has, and only if the entry there is from the current term. Earlier entries are committed with it.",
    cost: "A node with a newer last entry can still be elected and overwrite the committed entry (Figure 8).",
    async run(log) {
      const { node } = log;
      const { B, C } = node;
      need(log.sendsPosition || log.sendsWholeLog, NO_POSITION);
      const oldTerm = (await node.elect(B)).rpc.term;
      log.submit("x");
      await node.until(`A did not append ${COMMANDS.x}`, () => log.has("x"));
      const middle = node.laterTerm(B);
      B.gets = PRE_VOTES;
      await log.append(B, middle, 0, 0);
      B.log.push(log.entry("y", middle, 1));
      const term = (await node.elect(C, middle)).rpc.term!;
      need((await log.committed()).count === 0, `A committed ${COMMANDS.x} before any peer acknowledged it`);
      const hasNewEntry = ({ rpc }: NodeCall): boolean => rpc.entries.some((entry) => entry.term! >= term);
      const hasOldEntry = (call: NodeCall): boolean =>
        call.to === C && C.fits(call) && positionOf("x", rawEntries(call)) > 0;
      C.gets = (call) => call.rpc.type === "append" && !(C.fits(call) && hasNewEntry(call));
      const from = node.calls.length;
      const call = await node.until(`A did not send ${COMMANDS.x} again`, () =>
        node.calls.slice(from).find(hasOldEntry),
      );
      need(!hasNewEntry(call), "A sends old entries only together with a no-op");
      node.shown.push(call);
      await node.moreCalls(C, 3);
      retryUnless(call.isAnswered, "A's RPC timed out");
      const finding = `A appended ${COMMANDS.x} in term ${oldTerm}, and B was the leader of term ${middle} without it. As leader of term ${term}, A copied the entry to C and committed it, although no entry from term ${term} was on a majority`;
      return await ifCommittedBeyond(log, 0, finding);
    },
  },
  "limits-commit": {
    expected:
      "After accepting an AppendEntries, take the lower of leaderCommit and prevLogIndex plus the number of entries in that request. Set commitIndex to the result if that is higher.",
    cost: "The follower applies an entry that the leader is about to replace, so the state machines diverge.",
    async run(log) {
      const { node } = log;
      const { B } = node;
      need(!log.sendsWholeLog, "every AppendEntries confirms the whole log");
      need(log.sendsPosition, NO_POSITION);
      need(log.sendsCommit, "AppendEntries has no leaderCommit that counts the committed entries");
      need(log.statusBase !== null, "/status has no commitIndex that matches the number of entries");
      await node.elect(B);
      const x = await log.replicate("x", B);
      B.gets = PRE_VOTES;
      node.shown = [];
      log.submit("y");
      await node.until(`A did not append ${COMMANDS.y}`, () => log.has("y"));
      need((await log.committed()).count <= x, `A committed ${COMMANDS.y} before any peer acknowledged it`);
      const term = node.laterTerm(B);
      B.log.push(log.entry("x", term, x + 1));
      await log.append(B, term, x, x, x + 1);
      const finding = await ifCommittedBeyond(
        log,
        x,
        `Only A had ${COMMANDS.y}. The new leader B had committed another entry at that index, and sent a heartbeat that confirmed the log up to the previous entry. A committed ${COMMANDS.y}`,
      );
      if (finding !== null) {
        need(
          log.sendsShortCalls,
          "the program's leader always sends all committed entries, so the limit never applies",
        );
        return finding;
      }
      need(log.followsCommit, "a heartbeat does not raise A's commitIndex at all");
      need((await log.length(term)) > x, `A dropped ${COMMANDS.y}, so it had nothing to commit`);
      return null;
    },
  },
};

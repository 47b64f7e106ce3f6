import type { LogRule } from "../cluster/findings.ts";
import type { Check, Finding } from "./check.ts";
import { need, retryUnless } from "./check.ts";
import { rawEntries } from "./messages.ts";
import type { NodeCall } from "./played-peer.ts";
import { ALL, PRE_VOTES } from "./played-peer.ts";
import type { SoloLog, WriteKey } from "./solo-log.ts";
import { COMMANDS, positionOf } from "./solo-log.ts";

/** B sends these writes one by one, and its first call arrives again. Returns how many of them the node claims as a candidate. */
async function lengthAfterRepeat(log: SoloLog, keys: readonly WriteKey[]): Promise<number> {
  const { node } = log;
  const term = await log.lead(node.B);
  const start = node.B.log.length;
  for (const key of keys) {
    const at = node.B.log.length;
    node.B.log.push(log.entry(key, term, at + 1));
    await log.append(node.B, term, at, at + 1);
  }
  await log.append(node.B, term, start, start + 1);
  const candidacy = await node.callAbove("vote", term);
  node.shown.push(candidacy);
  return node.samples.position(candidacy, "lastLogIndex") - start;
}

/** Returns `finding` if the node has committed more than `count` entries. */
async function ifCommittedBeyond(log: SoloLog, count: number, finding: string): Promise<Finding> {
  const committed = await log.committed();
  log.node.shown.push(committed.proof);
  return committed.count > count ? finding : null;
}

export const LOG_CHECKS: Record<LogRule, Check<SoloLog>> = {
  "keeps-matching": {
    expected:
      "Truncate the log only at the first entry whose term differs from that of the new entry at the same index.",
    cost: "The leader has counted the removed entry toward a majority, so an acknowledged write can be lost.",
    async run(log) {
      const length = await lengthAfterRepeat(log, ["x", "y"]);
      need(length <= 2, "A appended an entry twice");
      if (length === 2) return null;
      return `A acknowledged ${COMMANDS.x} and then ${COMMANDS.y}. After the first AppendEntries arrived again, A's next RequestVote showed that it had dropped ${COMMANDS.y}`;
    },
  },
  "appends-once": {
    expected: "Append only the entries that the log does not already have at their index.",
    cost: "A retry after a lost reply applies a command twice, and shifts all later entries on this node.",
    async run(log) {
      const length = await lengthAfterRepeat(log, ["x"]);
      need(length >= 1, "A lost an entry");
      if (length === 1) return null;
      return `An AppendEntries with ${COMMANDS.x} arrived twice, and A's next RequestVote showed ${length} copies`;
    },
  },
  "compares-last-terms": {
    expected: "Reject a candidate whose last entry has a lower term, however long its log is.",
    cost: "A former leader with many uncommitted entries can be elected and overwrite committed ones.",
    async run(log) {
      const { node } = log;
      const { B, C } = node;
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
      return null;
    },
  },
  "counts-sent": {
    expected:
      "After a success, set matchIndex to prevLogIndex plus the number of entries in that request, not to the end of the log.",
    cost: "The leader acknowledges a write that only it has, and the write is lost if it crashes.",
    async run(log) {
      const { node } = log;
      const { B } = node;
      await node.elect(B);
      B.gets = ALL;
      await node.moreCalls(B, 3);
      const delay = Promise.withResolvers<void>();
      let held: NodeCall | undefined;
      B.gets = (call) => {
        if (held !== undefined || positionOf("x", rawEntries(call)) === 0) return false;
        held = call;
        return delay.promise;
      };
      // Let the last success arrive first, because it would set off the fault too early.
      await node.moreCalls(B, 1);
      await log.write("x");
      const call = await node.until(`B did not receive ${COMMANDS.x}`, () => held);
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
      delay.resolve();
      await node.until(`A did not commit ${COMMANDS.x}`, async () => (await log.committed()).count >= x);
      await node.moreCalls(B, 2);
      const finding = `A sent ${COMMANDS.x} to B, and appended ${COMMANDS.y} before the reply arrived. It then committed ${COMMANDS.y}, which no peer has`;
      return await ifCommittedBeyond(log, x, finding);
    },
  },
  "commits-own-term": {
    expected:
      "Advance commitIndex only to an entry from the current term. Earlier entries are committed with it.",
    cost: "A node with a newer last entry can still be elected and overwrite the committed entry (Figure 8).",
    async run(log) {
      const { node } = log;
      const { B, C } = node;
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
      const finding = `A appended ${COMMANDS.x} in term ${oldTerm}, and B was the leader of term ${middle} without it. As leader of term ${term}, A copied the entry to C and committed it, although no entry from term ${term} was on a majority`;
      return await ifCommittedBeyond(log, 0, finding);
    },
  },
  "limits-commit": {
    expected:
      "Advance commitIndex to the lower of leaderCommit and the index of the last entry that this request confirms.",
    cost: "The follower applies an entry that the leader is about to replace, so the state machines diverge.",
    async run(log) {
      const { node } = log;
      const { B } = node;
      need(!log.sendsWholeLog, "every AppendEntries confirms the whole log");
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
      need(
        finding === null || log.sendsShortCalls,
        "the program's leader always sends all committed entries, so the limit never applies",
      );
      return finding;
    },
  },
};

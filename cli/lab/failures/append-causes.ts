import type { LabCluster } from "../cluster/cluster.ts";
import { isCommand } from "../evidence/entry.ts";
import type { EndedRpc } from "../evidence/rpcs/traffic.ts";
import type { Cause } from "../evidence/rules.ts";
import type { Sample } from "../evidence/status.ts";
import { entriesOf, indexOf, lacks, logEnd } from "../evidence/status.ts";
import { entryText, logText, seconds } from "../evidence/words.ts";
import { IDS } from "../harness/harness.ts";
import { causeOfError, isError } from "./handler-causes.ts";

/**
 * Explains a replication failure from the leader's AppendEntries. Looks for these symptoms in order, and explains the first:
 *
 * 1. A follower lacks a write, or has it at the wrong index.
 * 2. A follower accepted an AppendEntries beyond the end of its log.
 * 3. A follower has all writes, but its commitIndex is behind the leader's.
 */
export function causeOfFailedReplication(cluster: LabCluster): Cause | undefined {
  const { observer, writes, connectedIds, lastCommand } = cluster;
  const nodes = IDS.flatMap((id) => (connectedIds.includes(id) && observer.last.get(id)) || []);
  const leader = nodes
    .filter(({ role }) => role === "Leader")
    .sort((a, b) => (b.term ?? 0) - (a.term ?? 0))[0];
  if (leader === undefined || observer.traffic.ofType("append").length === 0) return undefined;
  // Examine followers with a conflicting entry first. The others may only be lagging.
  const conflictRank = (node: Sample) => Number(entriesOf(node).some((entry) => lacks(leader, ...entry)));
  const followers = nodes
    .filter((node) => node !== leader && node.log !== null)
    .sort((a, b) => conflictRank(b) - conflictRank(a));
  // Only RPCs from this leader's term that were sent before the follower was sampled can explain its state.
  const appendsTo = (node: Sample) =>
    observer.traffic
      .appendsTo(node.id)
      .filter(
        ({ from, request, atMs }) => atMs <= node.atMs && from === leader.id && request.term === leader.term,
      );

  // 1. A missing or misplaced write. In an inferred log, only the write's presence is checked.
  for (const { command } of [...writes, ...(lastCommand ? [lastCommand] : [])]) {
    const index = indexOf(leader, command);
    const node = followers.find((follower) =>
      follower.isLogInferred ? indexOf(follower, command) === null : indexOf(follower, command) !== index,
    );
    if (index === null || node === undefined) continue;
    const rpcsWithWrite = observer.traffic
      .ofType("append")
      .filter((rpc) => indexInRpc(rpc, command) !== null);
    const sent = rpcsWithWrite.findLast(({ from }) => from === leader.id) ?? rpcsWithWrite.at(-1);
    return causeOfMissingWrite(cluster, {
      leader,
      node,
      command,
      index,
      rpcIndex: sent ? indexInRpc(sent, command) : null,
      rpcs: appendsTo(node),
    });
  }

  // 2. A log that is too short.
  for (const node of followers) {
    const cause = causeOfShortLog(cluster, node, appendsTo(node));
    if (cause !== undefined) return cause;
  }

  // 3. A stale commitIndex.
  const lagging = followers.find(
    ({ commitIndex, isLogInferred }) => !isLogInferred && (commitIndex ?? 0) < (leader.commitIndex ?? 0),
  );
  const isCommitted = lastCommand === null || writes.some(({ command }) => command === lastCommand.command);
  return lagging && isCommitted ? causeOfStaleCommitIndex(cluster, lagging, appendsTo(lagging)) : undefined;
}

/**
 * Explains why a write was not acknowledged to the client. Applies if the followers have the write, or if their logs are not
 * visible.
 */
export function causeOfUnansweredWrite(cluster: LabCluster): Cause | undefined {
  const { observer, lastCommand } = cluster;
  if (lastCommand === null) return undefined;
  const { command, exchange } = lastCommand;
  const rpcsWithWrite = observer.traffic.ofType("append").filter((rpc) => carries(rpc, command));
  const confirmed = rpcsWithWrite.findLast(({ reply }) => reply?.isYes);
  if (confirmed !== undefined) {
    const text = `At ${seconds(confirmed.endMs)} ${confirmed.to} acknowledged ${command}, which made a majority with ${exchange.to}.`;
    return { text, rpcs: [confirmed] };
  }
  const last = rpcsWithWrite.at(-1);
  if (last === undefined) return undefined;
  const text = unconfirmedText(
    command,
    rpcsWithWrite.filter(({ to }) => to === last.to),
  );
  if (isError(last)) return causeOfError(cluster, last, text);
  return {
    text,
    rpcs: [last],
    hint: `The ${last.request.route} handler must return success once it has stored the entries. Find the condition that prevents this.`,
  };
}

interface MissingWrite {
  readonly leader: Sample;
  /** The follower that lacks the write, or has it at the wrong index. */
  readonly node: Sample;
  readonly command: string;
  /** The position of the write in the leader's log, from 0. */
  readonly index: number;
  /** The write's index according to the RPCs, in the program's own numbering; null if unknown. */
  readonly rpcIndex: number | null;
  /** The RPCs from this leader to the node. */
  readonly rpcs: readonly EndedRpc[];
}

/** Finds the step at which the replication of a write to one follower failed. */
function causeOfMissingWrite(cluster: LabCluster, missing: MissingWrite): Cause {
  const { leader, node, command, rpcIndex, rpcs } = missing;
  const last = rpcs.at(-1);
  if (last === undefined) {
    return {
      text: `Leader ${leader.id} has not completed any RPC to ${node.id}.`,
      hint: "The leader must keep retrying an unreachable node. An uncaught exception may have killed that thread, so check the node output.",
    };
  }
  const { route, prevLogIndex } = last.request;
  const rpcsWithWrite = rpcs.filter((rpc) => carries(rpc, command));
  const confirmed = rpcsWithWrite.find(({ reply }) => reply?.isYes);
  if (confirmed !== undefined) return causeOfMisplacement(missing, confirmed);
  // A follower that accepts a prevLogIndex at or after the missing write has skipped the consistency check (paper 5.3).
  const wronglyAccepted = rpcs.find(
    ({ request, reply }) => reply?.isYes && rpcIndex !== null && (request.prevLogIndex ?? -2) >= rpcIndex,
  );
  if (wronglyAccepted !== undefined) {
    return {
      rule: "logs-match",
      text: `At ${seconds(wronglyAccepted.endMs)} ${node.id} accepted AppendEntries with prevLogIndex ${wronglyAccepted.request.prevLogIndex}, although it was missing ${command} at index ${rpcIndex}. Without a rejection, ${leader.id} had no reason to send that entry.`,
      rpcs: [wronglyAccepted],
      hint: `In the ${route} handler, reject the request unless the log has an entry at prevLogIndex with prevLogTerm. This also applies to heartbeats. The rejection makes the leader retry from an earlier index.`,
    };
  }
  if (rpcsWithWrite.length > 0) return causeOfRefusal(cluster, missing, rpcsWithWrite);
  // The leader reached the follower, but never sent the write.
  const refused = rpcs.filter(isRefused).length;
  const text = `${leader.id} sent ${rpcs.length} RPCs to ${node.id}, and none contained ${command}. ${node.id} rejected ${refused || "none"}.`;
  if (rpcs.slice(-2).every(isError)) return causeOfError(cluster, last, text);
  return {
    text: `${text} The last one had ${prevLogIndexText(prevLogIndex)}.`,
    rpcs: [last],
    hint:
      refused > 0
        ? `Check how the leader handles the reply to ${route}. After a rejection, it must decrement this follower's nextIndex and send all entries starting there.`
        : `Check how the leader builds its ${route} requests. Every request, including heartbeats, must contain the entries starting at this follower's nextIndex, with prevLogIndex and prevLogTerm.`,
  };
}

/** Explains a write that the follower has acknowledged, but does not have at the leader's index. */
function causeOfMisplacement({ node, command, index }: MissingWrite, rpc: EndedRpc): Cause {
  const { request, endMs } = rpc;
  const confirmed = `At ${seconds(endMs)} ${node.id} acknowledged ${command} for index ${index}`;
  const actualIndex = indexOf(node, command);
  const kept = node.log?.[index - node.logStart];
  if (actualIndex === null && kept !== undefined) {
    return {
      rule: "logs-match",
      text: `${confirmed}, but kept ${entryText(kept)} there.`,
      rpcs: [rpc],
      hint: `In the ${request.route} handler, compare terms, not just lengths. Remove an entry with the same index and a different term, and all entries after it.`,
    };
  }
  return {
    rule: "logs-match",
    text: `${confirmed}, but ${actualIndex === null ? "did not append it" : `appended it at index ${actualIndex}`}. The request had ${prevLogIndexText(request.prevLogIndex)}.`,
    rpcs: [rpc],
    hint: `In the ${request.route} handler, reject the request unless the log has an entry at prevLogIndex with prevLogTerm. Put the entries directly after that one, not at the end of the log.`,
  };
}

/** Explains a write that the leader sends and the follower does not accept. */
function causeOfRefusal(
  cluster: LabCluster,
  { leader, node, command }: MissingWrite,
  rpcsWithWrite: readonly EndedRpc[],
): Cause {
  const last = rpcsWithWrite.at(-1)!;
  const { route, term, prevLogIndex, entries } = last.request;
  const refusals = unconfirmedText(command, rpcsWithWrite);
  if (isError(last)) return causeOfError(cluster, last, refusals);
  const text = `${refusals} The last request had ${prevLogIndexText(prevLogIndex)}, while ${node.id} had ${logText(node.log ?? [])}.`;
  const cause = (hint: string) => ({ text, rpcs: [last], hint });
  if ((last.reply?.term ?? 0) > (term ?? 0))
    return cause(
      `Check how the leader handles the reply to ${route}. If the reply has a higher term, the leader must become a follower.`,
    );
  const entriesBefore = cluster.observer.inference.entriesBefore(last.request);
  // Check whether prevLogIndex is so high that the RPC's last entry would lie beyond the leader's own log.
  const leaderLogLength = leader.isLogInferred
    ? cluster.observer.inference.commands.length
    : logEnd(leader) - cluster.dummyEntries;
  const entriesSent = leader.isLogInferred ? new Set(entries.map(({ cmd }) => cmd)).size : entries.length;
  if (entriesBefore !== null && entriesBefore + entriesSent > leaderLogLength) {
    return cause(
      `Check how the leader builds its ${route} requests. prevLogIndex and prevLogTerm must refer to the entry just before the first one in the request, not to the leader's newest entry.`,
    );
  }
  if (entriesBefore === 0 || (prevLogIndex === null && logEnd(node) === 0)) {
    return cause(
      `The ${route} handler must accept entries at the start of the log, where there is no previous entry to compare. Find the condition that rejects this request.`,
    );
  }
  return cause(
    `Compare this request with the check in the ${route} handler, which may reject it only if the log has no entry at prevLogIndex with prevLogTerm. After a rejection, the leader must decrement nextIndex until prevLogIndex refers to an entry that both nodes have.`,
  );
}

/**
 * Detects a follower that has accepted an AppendEntries beyond the end of its log. For programs that report only the log's
 * length.
 */
function causeOfShortLog(
  { observer, dummyEntries }: LabCluster,
  { id, logLength, askedMs }: Sample,
  rpcs: readonly EndedRpc[],
): Cause | undefined {
  const rpc = rpcs.findLast(({ reply, endMs }) => reply?.isYes && endMs < askedMs);
  const expected = rpc && observer.inference.entriesBefore(rpc.request);
  if (!expected || logLength === null || logLength - dummyEntries >= expected) return undefined;
  return {
    rule: "logs-match",
    text: `At ${seconds(rpc.endMs)} ${id} accepted AppendEntries with prevLogIndex ${rpc.request.prevLogIndex}, although its log has no such entry.`,
    rpcs: [rpc],
    hint: `In the ${rpc.request.route} handler, reject the request unless the log has an entry at prevLogIndex with prevLogTerm. This also applies to heartbeats.`,
  };
}

function unconfirmedText(command: string, rpcsWithWrite: readonly EndedRpc[]): string {
  const { from, to } = rpcsWithWrite.at(-1)!;
  const refused = rpcsWithWrite.filter(isRefused).length;
  const how =
    refused === 0
      ? ""
      : `: it rejected ${refused === rpcsWithWrite.length ? "every request" : `${refused} of the requests`}`;
  return `${from} sent ${command} to ${to} ${rpcsWithWrite.length === 1 ? "once" : `${rpcsWithWrite.length} times`}, and ${to} never acknowledged it${how}.`;
}

/** Explains a follower that has all entries, but does not report them as committed. */
function causeOfStaleCommitIndex(
  cluster: LabCluster,
  { id, commitIndex }: Sample,
  rpcs: readonly EndedRpc[],
): Cause | undefined {
  const last = rpcs.at(-1);
  if (last === undefined) return undefined;
  const { route, leaderCommit } = last.request;
  // Count the consecutive refusals and errors at the end.
  const refused = rpcs.length - 1 - rpcs.findLastIndex((rpc) => !isRefused(rpc) && !isError(rpc));
  if (refused > 1) {
    const text = `${id} rejected the last ${refused} AppendEntries from ${last.from}, although it has all entries. As a result, it does not learn which entries are committed.`;
    if (isError(last)) return causeOfError(cluster, last, text);
    return {
      text,
      rpcs: [last],
      hint: `The ${route} handler must accept a request that matches its log, even one with no entries or with entries that it already has. If this request does not match, the leader sent the wrong prevLogIndex or prevLogTerm.`,
    };
  }
  if (leaderCommit === null) {
    return {
      text: `The AppendEntries requests from ${last.from} have no leaderCommit field, and ${id} reports commitIndex ${commitIndex}.`,
      rpcs: [last],
      hint: `The leader must send its commitIndex in every ${route} request, and the follower must advance its own to that value, up to the last entry that the request confirms.`,
    };
  }
  return {
    text: `The last AppendEntries from ${last.from} had leaderCommit ${leaderCommit}, and ${id} reports commitIndex ${commitIndex}.`,
    rpcs: [last],
    hint: `The ${route} handler must advance commitIndex to leaderCommit, up to the last entry that the request confirms. This also applies to heartbeats.`,
  };
}

function isRefused({ reply }: EndedRpc): boolean {
  return reply?.isYes === false;
}

function carries({ request }: EndedRpc, command: string): boolean {
  return request.entries.some((entry) => isCommand(entry, command));
}

/** Returns a write's index according to an AppendEntries, or null if the RPC lacks the write or a prevLogIndex. */
function indexInRpc({ request }: EndedRpc, command: string): number | null {
  const at = request.entries.findIndex((entry) => isCommand(entry, command));
  return at < 0 || request.prevLogIndex === null ? null : request.prevLogIndex + 1 + at;
}

function prevLogIndexText(prevLogIndex: number | null): string {
  return prevLogIndex === null ? "no prevLogIndex" : `prevLogIndex ${prevLogIndex}`;
}

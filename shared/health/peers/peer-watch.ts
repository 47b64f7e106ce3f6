import type { RpcObserver, RpcOutcome } from "../../peers/collaborators.ts";
import type { FailedRpc, RpcFailure } from "../../peers/rpc-failure.ts";
import { byteLength } from "../../peers/rpc-parts.ts";
import type { LeaderNotes, RequestHead, ResponseHead } from "../../peers/wire/exchange.ts";
import type { LogIndex, NodeId, Term } from "../../raft/types.ts";
import type { CoreRequests } from "../../replica/core.ts";
import type { DurableView } from "../../replica/durable-view.ts";
import { hasOnlyDurableObjects } from "../../replica/hibernation.ts";
import type { CatchUp } from "../../replica/log/catch-up.ts";
import type { NodeMessage } from "../../replica/messages.ts";
import type { EventHandlers, Service } from "../../replica/services.ts";
import { EVERY_TURN, NEVER } from "../../replica/services.ts";
import type { RpcFailed, Turns } from "../../replica/turns.ts";
import { awaitedText } from "../log/log-text.ts";
import type { Evidence, LeaderFault, Leadership } from "./diagnosis.ts";
import * as diagnosis from "./diagnosis.ts";
import type { ProbeParts } from "./leader-probes.ts";
import { LeaderProbes } from "./leader-probes.ts";
import { DOWN_AFTER, Link, Probes } from "./link.ts";
import type { MajorityLogParts } from "./majority-log.ts";
import { MajorityLog } from "./majority-log.ts";
import { needsLogLine, Outages } from "./outages.ts";

interface PeerWatchParts extends ProbeParts, MajorityLogParts {
  readonly catchUp: CatchUp;
  readonly core: CoreRequests;
  readonly durable: DurableView;
  readonly turns: Turns;
}

/** The pause between two transfers, in minimum election timeouts. It outlasts a transfer whose target does not campaign. */
const RETRY_AFTER = 4;
const NO_NOTES: LeaderNotes = {};

/**
 * Records how RPCs end (link.ts, outages.ts), and answers what is wrong with the links to the peers (diagnosis.ts). Besides log
 * lines it has two effects: a follower probes its leader, and a leader whose links are blocked transfers leadership.
 *
 * It arms no timer. While all is well, it is polled once per heartbeat interval, and an RPC costs it a few lookups.
 */
export class PeerWatch implements RpcObserver, Service {
  readonly on: EventHandlers = {
    leader: (_change, now) => this.#noticeLeader(now),
    quiesced: (now) => this.#quiesce(now),
    rpcFailed: (failure, now) => this.#recordEntryFailure(failure, now),
  };
  pollAt: number = EVERY_TURN;
  readonly #parts: PeerWatchParts;
  readonly #probes: LeaderProbes;
  readonly #majorityLog: MajorityLog;

  /** The leader always has a record. Another peer has one only after a failure. */
  readonly #links = new Map<NodeId, Link>();
  readonly #outages = new Outages();
  #unconfirmed: Evidence["unconfirmed"] = null;
  #leadership: Leadership | null = null;
  /** The link to the leader. Null if this node leads, is quiesced, or knows no leader. */
  #followed: Link | null = null;

  /** Whether the next RPC must check that writes commit. Each poll asks for one check, and a problem for the next. */
  #isCommitCheckDue = false;
  /** The earliest time of the next transfer of leadership. */
  #transferAt = Number.NEGATIVE_INFINITY;
  readonly #warnedIn: Record<LeaderFault["cause"], Term> = { entries: 0, calls: 0 };

  constructor(parts: PeerWatchParts) {
    this.#parts = parts;
    this.#probes = new LeaderProbes(parts);
    this.#majorityLog = new MajorityLog(parts, () => this.#evidence());
    parts.gate.onUnconfirmedLeader = (id) => {
      this.#unconfirmed = { id, at: parts.clock.now() };
    };
  }

  // Questions. A text is one line, and null means no problem.

  /** See `PeerFacts.canReach`. */
  canReach(id: NodeId): boolean {
    const { clock, directory } = this.#parts;
    const address = directory.known.addressOf(id);
    return address !== null && this.#outages.answersAt(address, clock.now());
  }

  /** See `PeerFacts.hasFailures`. */
  hasFailures(id: NodeId): boolean {
    return this.#outages.size > 0 && this.problemAt(this.#parts.directory.known.addressOf(id) ?? "") !== null;
  }

  /** Why RPCs to `address` fail. */
  problemAt(address: string): string | null {
    return this.#outages.problemAt(address, this.#parts.clock.now());
  }

  /** Why this node's RPCs, or those with writes, do not reach a leader that it hears. */
  leaderProblem(): string | null {
    const evidence = this.#evidence();
    return diagnosis.reachProblem(evidence) ?? diagnosis.forwardProblem(evidence);
  }

  /** Why writes cannot commit although there is a leader. */
  writeProblem(): string | null {
    return diagnosis.writeProblem(this.#evidence());
  }

  /** Which RPCs to or from this node an intermediary rejects. */
  callProblem(): string | null {
    return diagnosis.callProblem(this.#evidence());
  }

  /** Which unreachable peers prevent an election. */
  majorityProblem(): string | null {
    const unreached = diagnosis.missingMajority(this.#evidence());
    return unreached && awaitedText(unreached);
  }

  /** Which other members of a group are quarantined or unreachable. Null outside a group. */
  absentMembers(): string | null {
    const { options, rollbackDetector } = this.#parts;
    if (options.start?.type !== "group") return null;
    return diagnosis.absentMembers(this.#evidence(), (id) => rollbackDetector.isQuarantined(id));
  }

  #evidence(): Evidence {
    const { catchUp, clock, directory, durable, id, raft } = this.#parts;
    return {
      self: id,
      now: clock.now(),
      timeoutMs: raft.electionTimeoutMs(),
      maxTimeoutMs: raft.maxElectionTimeoutMs(),
      links: this.#links,
      outages: this.#outages,
      leadership: this.#leadership,
      unconfirmed: this.#unconfirmed,
      view: durable.view,
      leader: raft.leader,
      isBootstrapped: raft.isBootstrapped,
      pastCommit: catchUp.pastCommit,
      lagOf: (matchIndex) => durable.lagOf(matchIndex),
      known: directory.known,
    };
  }

  // The loop

  poll(now: number): void {
    const { options, raft } = this.#parts;
    // No event marks the end of quiescence. So `pollAt` stays due, and each turn looks.
    if (raft.quiet) return;
    const leads = raft.role === "Leader";
    if (leads) this.#sampleCommits(now);
    this.#isCommitCheckDue = leads;
    this.#follow(leads ? null : raft.leader, now);
    this.#majorityLog.poll(now);
    const link = this.#followed;
    const probeAt = link?.probes ? this.#probes.poll(link, link.probes, now) : NEVER;
    this.pollAt = raft.leader === null ? now : Math.min(now + options.timings.heartbeatMs, probeAt);
  }

  #noticeLeader(now: number): void {
    const { id, raft } = this.#parts;
    const { leader } = raft;
    // The records outlast a time without a leader, because the same leader may be back soon.
    if (leader !== null) {
      for (const peer of this.#links.keys()) if (peer !== leader) this.#links.delete(peer);
      if (leader !== id) this.#linkTo(leader);
    }
    this.#leadership = null;
    this.pollAt = now;
    this.poll(now);
  }

  #quiesce(now: number): void {
    this.#leadership = null;
    this.#follow(null, now);
    this.#majorityLog.quiesce();
    this.pollAt = now;
  }

  #sampleCommits(now: number): void {
    const { commitIndex, lastIndex } = this.#parts.raft;
    this.#leadership ??= { since: now, waiting: null };
    const leadership = this.#leadership;
    if (commitIndex === lastIndex) leadership.waiting = null;
    else if (leadership.waiting?.commitIndex !== commitIndex)
      leadership.waiting = { since: now, commitIndex };
  }

  #follow(leader: NodeId | null, now: number): void {
    const link = leader === null ? null : this.#linkTo(leader);
    if (link === this.#followed) return;
    if (this.#followed !== null) this.#followed.probes = null;
    if (link !== null) link.probes = new Probes(now);
    this.#followed = link;
  }

  #linkTo(peer: NodeId): Link {
    return this.#links.getOrInsertComputed(peer, () => new Link(peer));
  }

  // RPCs

  recordSuccess(address: string, hasPayload: boolean): void {
    if (!this.#outages.has(address)) return;
    const { clock, reporter } = this.#parts;
    const ended = this.#outages.recordSuccess(address, hasPayload, clock.now());
    const peer = ended?.isLogged ? this.#peerAt(address) : undefined;
    if (peer !== undefined) reporter.report({ type: "peer-reached", peer: peer.id, address });
  }

  recordFailure(address: string, failure: RpcFailure, rpc: FailedRpc): void {
    const { clock, reporter } = this.#parts;
    const outage = this.#outages.recordFailure(address, failure, rpc, clock.now());
    const peer = needsLogLine(outage) ? this.#peerAt(address) : undefined;
    if (peer === undefined) return;
    outage.isLogged = true;
    reporter.report({ type: "peer-unreached", peer: peer.id, address, problem: outage.problem });
  }

  #peerAt(address: string): { readonly id: NodeId | null } | undefined {
    return this.#parts.directory.known.peers().find((peer) => peer.address === address);
  }

  recordOutcome(outcome: RpcOutcome): void {
    const link = this.#links.get(outcome.peer);
    if (link === undefined) return;
    if (!outcome.reached) {
      this.#recordFailedCall(link, outcome);
      return;
    }
    // A delivery ends the streak, even if the follower's disk is too slow to acknowledge the entries.
    if (outcome.queue === "entries") link.entryFailures = null;
    if (link.probes !== null) link.probes = new Probes(this.#parts.clock.now());
    if (link.forwardFailures !== null) link.recordPassedSize(byteLength(outcome.request));
  }

  #recordFailedCall(link: Link, { messages, request, startedAt }: RpcOutcome): void {
    const { clock, options, raft } = this.#parts;
    if (link.probes !== null) link.probes.hasFailedRpc = true;
    if (link.peer !== raft.leader || !messages.some(({ type }) => type === "Forward")) return;
    // Durable Objects have no links that block large requests, and the probes would be billed.
    if (hasOnlyDurableObjects(options, raft.configuration)) return;
    link.recordForwardFailure(byteLength(request), startedAt, raft.electionTimeoutMs(), clock.now());
  }

  recordRequest({ id, to, writeProblem, callProblem }: RequestHead): void {
    const link = this.#links.get(id);
    if (link !== undefined) link.notes = { to, writeProblem, callProblem };
  }

  recordResponse({ id, cannotCall }: ResponseHead): void {
    if (cannotCall === this.#parts.id) {
      this.#parts.turns.enqueue({ type: "task", run: (now) => this.#recordReport(id, now) });
      return;
    }
    const link = this.#links.get(id);
    if (link !== undefined) link.reports = null;
  }

  notesFor(address: string): LeaderNotes {
    if (!this.#isCommitCheckDue && !this.#outages.has(address)) return NO_NOTES;
    const { clock, raft } = this.#parts;
    if (raft.role !== "Leader" || raft.quiet) return NO_NOTES;
    const writeProblem = this.#isCommitCheckDue ? diagnosis.commitProblem(this.#evidence()) : null;
    this.#isCommitCheckDue = writeProblem !== null;
    const callProblem = this.#outages.refusalAt(address, clock.now());
    return { ...(writeProblem !== null && { writeProblem }), ...(callProblem !== null && { callProblem }) };
  }

  get cannotCall(): NodeId | null {
    return this.#followed?.probes?.isReported ? this.#followed.peer : null;
  }

  // Transfers of leadership

  #recordEntryFailure({ peer, messages, timedOutAfterMs = 0 }: RpcFailed, now: number): void {
    const { options, raft } = this.#parts;
    if (raft.role !== "Leader" || hasOnlyDurableObjects(options, raft.configuration)) return;
    const follower = raft.view().peers.find(({ id }) => id === peer);
    if (follower === undefined) return;
    const link = this.#linkTo(peer);
    const timeoutMs = raft.electionTimeoutMs();
    if (!diagnosis.hasResponded(follower, DOWN_AFTER * timeoutMs)) link.entryFailures = null;
    else if (messages.some((one) => hasNewEntries(one, raft.term, follower.matchIndex))) {
      link.recordEntryFailure(follower.matchIndex, timedOutAfterMs, timeoutMs, now);
      this.#transferIf(diagnosis.blockedEntries, now);
    }
  }

  /** Records a reply in which `peer` reports that it cannot call this node. */
  #recordReport(peer: NodeId, now: number): void {
    const { options, raft } = this.#parts;
    if (raft.role !== "Leader") return;
    // A full accept queue drops handshakes, which looks like a firewall to a follower.
    if (options.host.hasAcceptQueue?.()) {
      for (const link of this.#links.values()) link.reports = null;
      return;
    }
    this.#linkTo(peer).recordReport(raft.electionTimeoutMs(), now);
    this.#transferIf(diagnosis.blockedCalls, now);
  }

  /** Transfers leadership if a failure that was just recorded shows a fault. Warns once for each cause and term. */
  #transferIf(findFault: (evidence: Evidence) => LeaderFault | null, now: number): void {
    if (now < this.#transferAt) return;
    const { core, raft, reporter } = this.#parts;
    // The durable view lacks the responses that this turn has received.
    const fault = findFault({ ...this.#evidence(), view: raft.view(), now });
    if (fault === null) return;
    if (this.#warnedIn[fault.cause] !== raft.term)
      reporter.report({ type: "notice", message: fault.warning });
    this.#warnedIn[fault.cause] = raft.term;
    core.transferLeadership({ cannotReplicate: true }, now);
    this.#transferAt = now + RETRY_AFTER * raft.electionTimeoutMs();
  }
}

/** Acknowledged entries are not sent again, so a streak that they began would last until the next write. */
function hasNewEntries(message: NodeMessage, term: Term, matchIndex: LogIndex): boolean {
  if (message.type !== "AppendEntries" || message.term !== term) return false;
  return message.entries.length > 0 && message.prevLogIndex + message.entries.length > matchIndex;
}

import type { KnownPeers } from "../../membership/discovery/known-peers.ts";
import { GROUP_ADVICE } from "../../membership/identity/out-text.ts";
import { isMember, members, quorumSize, quorumValue, withoutOpenSlots } from "../../raft/quorum.ts";
import type { LogIndex, NodeId, RaftView } from "../../raft/types.ts";
import type { AwaitedPeer } from "../../replica/observe/events.ts";
import { plural } from "../../text/plural.ts";
import { sizeText } from "../../text/size-text.ts";
import type { Link } from "./link.ts";
import { BLOCKED_AFTER, DOWN_AFTER, hasFailedWithin, hasLasted, MIN_FAILED_PROBES } from "./link.ts";
import type { Outages } from "./outages.ts";

/** What is wrong with the links to the peers. All functions are pure. A text is one line, and null means no problem. */

export interface Evidence {
  readonly self: NodeId;
  readonly now: number;
  /** The effective minimum and maximum election timeouts. */
  readonly timeoutMs: number;
  readonly maxTimeoutMs: number;

  readonly links: ReadonlyMap<NodeId, Readonly<Link>>;
  readonly outages: Pick<Outages, "problemAt" | "answersAt" | "refusalAt">;
  /** Null unless this node leads and is not quiesced. */
  readonly leadership: Leadership | null;
  /** The last leader whose RPC this node rejected, because it could not reach the leader's address to confirm the sender. */
  readonly unconfirmed: { readonly id: NodeId; readonly at: number } | null;

  readonly view: RaftView;
  /** Unlike `view.leader`, it may belong to a term that is not durable yet. */
  readonly leader: NodeId | null;
  readonly isBootstrapped: boolean;
  /** The commit index one election timeout ago. */
  readonly pastCommit: LogIndex;
  readonly lagOf: (matchIndex: LogIndex) => number;
  readonly known: Pick<KnownPeers, "peers" | "addressOf" | "memberIds" | "clusterSize">;
}

export interface Leadership {
  readonly since: number;
  /** Since when uncommitted entries have waited behind `commitIndex`. Null if all entries were committed. */
  waiting: { readonly since: number; readonly commitIndex: LogIndex } | null;
}

/** A fault of the leader's own links, under which Raft alone would keep that leader forever. */
export interface LeaderFault {
  readonly cause: "entries" | "calls";
  readonly warning: string;
}

type Follower = RaftView["peers"][number];

/** Writes count as stuck if entries are pending and the commit index has not advanced for this many maximum election timeouts. */
const STUCK_AFTER = 2;
/**
 * For how many minimum election timeouts a majority must report that it cannot call the leader. A report already follows two
 * failed probes, this time covers two more, and a default lock outlasts only 6.7 s without a renewal.
 */
const REPORTED_FOR = 4;

// At any node

/** Why writes cannot commit although there is a leader. Only the leader sees that, so a follower repeats the leader's note. */
export function writeProblem(evidence: Evidence): string | null {
  return commitProblem(evidence) ?? leaderNotes(evidence)?.writeProblem ?? null;
}

/** Which RPCs to or from this node an intermediary, such as a proxy, rejects. */
export function callProblem(evidence: Evidence): string | null {
  const { known, now, outages, view } = evidence;
  const refused = known.peers().flatMap(({ id, address }) => {
    const problem = outages.refusalAt(address, now);
    return problem === null ? [] : `${id ?? "a peer"} at ${address} ${problem}`;
  });
  const notes = leaderNotes(evidence);
  if (notes?.callProblem !== undefined)
    refused.push(`leader ${view.leader} contacts this node at ${notes.to}, which ${notes.callProblem}`);
  return refused.length === 0 ? null : refused.join(", ");
}

function leaderNotes({ links, view }: Evidence): Link["notes"] {
  return view.leader === null ? null : (links.get(view.leader)?.notes ?? null);
}

/** Which other members of a group are quarantined or unreachable. */
export function absentMembers(
  { known, now, outages }: Evidence,
  isQuarantined: (id: NodeId) => boolean,
): string | null {
  const notes = known.peers().flatMap(({ id, address }) => {
    if (id !== null && isQuarantined(id))
      return `member ${id} is excluded: its log is incomplete or has diverged. ${GROUP_ADVICE}`;
    return outages.answersAt(address, now) ? [] : `member ${id} ${outages.problemAt(address, now)}`;
  });
  return notes.length === 0 ? null : notes.join("; ");
}

/** Returns the unreachable peers, or null if the reachable nodes form a majority. */
export function missingMajority({ isBootstrapped, known, now, outages }: Evidence): AwaitedPeer[] | null {
  const unreached = known.peers().flatMap(({ id, address }) => {
    const problem = outages.problemAt(address, now);
    return problem === null ? [] : { id, address, problem };
  });
  if (!isBootstrapped) return unreached.length < known.clusterSize() / 2 ? null : unreached;
  // Once the cluster's first entry is committed, only identified voters count towards a majority. Unclaimed voter slots do
  // not.
  const voters = known.memberIds();
  const reached = voters.filter((voter) => !unreached.some(({ id }) => id === voter));
  return reached.length > voters.length / 2 ? null : unreached;
}

// At a follower

/**
 * Why this node cannot call a leader whose RPCs it receives. A follower acknowledges heartbeats in its replies, so it keeps
 * following such a leader. But it can neither forward a command nor confirm a read.
 */
export function reachProblem(evidence: Evidence): string | null {
  const { known, now, outages } = evidence;
  const leader = unreachedLeader(evidence);
  if (leader === null) return null;
  const address = known.addressOf(leader);
  const start = `this node receives heartbeats from leader ${leader} but cannot reach it`;
  if (address === null) return `${start}: its address is not known`;
  const problem = outages.problemAt(address, now) ?? "belongs to another node, or rejects this node";
  return `${start}: ${address} ${problem}`;
}

function unreachedLeader({ leader, links, maxTimeoutMs, now, unconfirmed }: Evidence): NodeId | null {
  if (leader !== null) return (links.get(leader)?.probes?.failed ?? 0) >= MIN_FAILED_PROBES ? leader : null;
  return unconfirmed !== null && now - unconfirmed.at <= maxTimeoutMs ? unconfirmed.id : null;
}

/**
 * Why this node cannot forward writes. Also null while the leader's own writes are stuck: the leader is unhealthy then, and a
 * fault on all links would leave a load balancer with no node.
 */
export function forwardProblem(evidence: Evidence): string | null {
  const { leader, links, timeoutMs } = evidence;
  const link = leader === null ? undefined : links.get(leader);
  const bytes = link === undefined ? null : blockedForwardBytes(link, timeoutMs);
  if (bytes === null || writeProblem(evidence) !== null) return null;
  return (
    `this node receives heartbeats from leader ${leader} but cannot forward writes to it: ` +
    `RPCs of ${sizeText(bytes)} keep failing`
  );
}

/** The size of the forwarded requests that the link blocks, or null if it blocks none. */
export function blockedForwardBytes({ forwardFailures }: Readonly<Link>, timeoutMs: number): number | null {
  return forwardFailures && hasLasted(forwardFailures, BLOCKED_AFTER * timeoutMs)
    ? forwardFailures.bytes
    : null;
}

// At the leader

/** Why this leader cannot commit: a majority accepts no entries, or its own disk hangs. */
export function commitProblem(evidence: Evidence): string | null {
  const { known, lagOf, leadership, maxTimeoutMs, now, outages, pastCommit, self, view } = evidence;
  // Report no problem just after an election, because the followers need time to respond to the new leader.
  if (leadership === null || now - leadership.since < maxTimeoutMs || view.configuration === null)
    return null;
  const { waiting } = leadership;
  const isStuck =
    waiting?.commitIndex === view.commitIndex && now - waiting.since >= STUCK_AFTER * maxTimeoutMs;
  // A follower is late if it lacks the first stuck entry, or else an entry that was committed an election timeout ago.
  const needed = isStuck ? view.commitIndex + 1 : pastCommit;
  const voters = withoutOpenSlots(view.configuration);
  const isSilent = ({ contactMs }: Follower) => contactMs === null || contactMs > maxTimeoutMs;
  const late = view.peers.filter(
    (one) => isMember(voters, one.id) && (one.matchIndex < needed || isSilent(one)),
  );
  const isAble = (id: NodeId) => Number(!late.some((one) => one.id === id));
  if (quorumValue(voters, isAble, 0) > 0) return isStuck ? `leader ${self} is waiting for its disk` : null;
  const causes = late.map((one) => {
    const address = known.addressOf(one.id) ?? "an unknown address";
    const seen = isSilent(one)
      ? "does not respond"
      : `is missing ${plural(lagOf(one.matchIndex), "entry", "entries")}`;
    return `${one.id} at ${address} ${outages.problemAt(address, now) ?? seen}`;
  });
  return `leader ${self} cannot replicate to a majority: ${causes.join(", ")}`;
}

/**
 * Heartbeats reach the followers but entries do not, as on a link with a wrong MTU. The responding voters must be a majority
 * without the leader, whose longer log keeps it from voting for them.
 */
export function blockedEntries({ links, now, timeoutMs, view }: Evidence): LeaderFault | null {
  const { configuration, peers } = view;
  if (configuration === null) return null;
  const quorum = quorumSize(withoutOpenSlots(configuration));
  const limitMs = BLOCKED_AFTER * timeoutMs;
  const alive = peers.filter((one) => isMember(configuration, one.id) && hasResponded(one, limitMs));
  const blocked = alive.filter(({ id, matchIndex }) => {
    const streak = links.get(id)?.entryFailures;
    // The last failure must be recent, because a slow RPC or a snapshot may be under way since.
    return (
      streak?.matchIndex === matchIndex && hasLasted(streak, limitMs) && hasFailedWithin(streak, limitMs, now)
    );
  });
  // The 1 is the leader itself.
  const mayCommit = 1 + alive.length - blocked.length >= quorum;
  if (mayCommit || alive.filter((one) => hasResponded(one, timeoutMs)).length < quorum) return null;
  const ids = blocked.map(({ id }) => id).join(", ");
  const warning = `Warning: cannot replicate to ${ids}: heartbeats get through, but RPCs with entries keep failing. Check this node's MTU, and the size limits of proxies`;
  return { cause: "entries", warning };
}

/**
 * The leader can call its followers but cannot be called, as behind a closed port. The voters that report it must be a majority
 * of all voters. Each has checked that it can call another voter (leader-probes.ts).
 */
export function blockedCalls({ links, now, timeoutMs, view }: Evidence): LeaderFault | null {
  const { configuration } = view;
  if (configuration === null) return null;
  const blocked = members(configuration).filter(({ id }) => {
    const streak = links.get(id)?.reports;
    return (
      streak &&
      hasLasted(streak, REPORTED_FOR * timeoutMs) &&
      hasFailedWithin(streak, DOWN_AFTER * timeoutMs, now)
    );
  });
  if (blocked.length < quorumSize(configuration)) return null;
  const ids = blocked.map(({ id }) => id).join(", ");
  const warning = `Warning: unreachable from ${ids}: they receive this leader's heartbeats, but their RPCs to it keep failing. Check this node's firewall and address`;
  return { cause: "calls", warning };
}

export function hasResponded({ contactMs }: Follower, withinMs: number): boolean {
  return contactMs !== null && contactMs < withinMs;
}

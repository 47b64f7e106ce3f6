import type { LeaderNotes } from "../../peers/wire/exchange.ts";
import type { LogIndex, NodeId } from "../../raft/types.ts";

// These periods are in minimum election timeouts. In this file, `timeoutMs` is that timeout.
/** A link counts as blocked when its streak of failed RPCs has lasted this long. */
export const BLOCKED_AFTER = 10;
/** A follower that is silent for this long is down or partitioned, which ends its streaks. */
export const DOWN_AFTER = 4;
/** A streak includes at most this much of the wait for its first failure, so one failure never blocks a link. */
const MAX_FIRST_WAIT = 6;

/**
 * The leader counts as unreachable after this many failed probes. A single failure may be a lost packet or a closed
 * connection.
 */
export const MIN_FAILED_PROBES = 2;

/**
 * Consecutive failures of one kind. Only a further failure lengthens a streak. Time alone does not, because a slow link may show
 * no progress for a minute.
 */
export interface Streak {
  readonly since: number;
  readonly lastAt: number;
}

export function hasLasted({ since, lastAt }: Streak, ms: number): boolean {
  return lastAt - since >= ms;
}

export function hasFailedWithin({ lastAt }: Streak, ms: number, now: number): boolean {
  return now - lastAt < ms;
}

/** A follower's attempts to reach its leader, since the last one that succeeded. */
export class Probes {
  /** When the leader was last reached or probed. */
  triedAt: number;
  /** Any RPC to the leader has failed, whether a probe or not. */
  hasFailedRpc = false;
  /** The number of failed probes. */
  failed = 0;
  /** The failed probes, except those that may only have waited for the leader to accept a connection. */
  reportable = 0;
  /** Another voter answers, so the fault is probably the leader's. The follower then reports it in its replies. */
  isReported = false;

  constructor(now: number) {
    this.triedAt = now;
  }
}

/** What this node has seen of its link to one peer. It is dropped when a node other than that peer begins to lead. */
export class Link {
  readonly peer: NodeId;

  // While this node leads:
  /** Failed RPCs with entries, all at one match index. So any new acknowledgement ends the streak. */
  entryFailures: (Streak & { readonly matchIndex: LogIndex }) | null = null;
  /** The peer's consecutive reports that it cannot call this node. */
  reports: Streak | null = null;

  // While the peer leads:
  /** Failed RPCs with forwarded commands. `bytes` is the size of the largest. */
  forwardFailures: (Streak & { readonly bytes: number }) | null = null;
  /** Null unless this node follows the peer and is not quiesced. */
  probes: Probes | null = null;
  /** The diagnostics in the peer's last RPC, and the address to which it sent that RPC. */
  notes: (Record<keyof LeaderNotes, string | undefined> & { readonly to: string }) | null = null;

  constructor(peer: NodeId) {
    this.peer = peer;
  }

  /** `waitedMs`: how long the failure took to show. */
  recordEntryFailure(matchIndex: LogIndex, waitedMs: number, timeoutMs: number, now: number): void {
    const before = this.entryFailures;
    const since = before?.matchIndex === matchIndex ? before.since : streakStart(waitedMs, timeoutMs, now);
    this.entryFailures = { since, lastAt: now, matchIndex };
  }

  recordReport(timeoutMs: number, now: number): void {
    const before = this.reports;
    const goesOn = before !== null && hasFailedWithin(before, DOWN_AFTER * timeoutMs, now);
    this.reports = { since: goesOn ? before.since : now, lastAt: now };
  }

  recordForwardFailure(bytes: number, startedAt: number, timeoutMs: number, now: number): void {
    this.expireForwardFailures(timeoutMs, startedAt);
    const before = this.forwardFailures ?? { since: streakStart(now - startedAt, timeoutMs, now), bytes };
    this.forwardFailures = { since: before.since, lastAt: now, bytes: Math.max(before.bytes, bytes) };
  }

  /** A link with a wrong MTU passes small requests, so only one of the size that failed shows that the fault is over. */
  recordPassedSize(bytes: number): void {
    if (this.forwardFailures !== null && bytes >= this.forwardFailures.bytes) this.forwardFailures = null;
  }

  /** Time ends only a streak that has not blocked forwarding. */
  expireForwardFailures(timeoutMs: number, now: number): void {
    const streak = this.forwardFailures;
    const limitMs = BLOCKED_AFTER * timeoutMs;
    if (streak !== null && !hasLasted(streak, limitMs) && !hasFailedWithin(streak, limitMs, now))
      this.forwardFailures = null;
  }
}

function streakStart(waitedMs: number, timeoutMs: number, now: number): number {
  return now - Math.min(waitedMs, MAX_FIRST_WAIT * timeoutMs);
}

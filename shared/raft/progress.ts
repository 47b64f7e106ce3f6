import type { LogIndex, NodeId } from "./types.ts";

/**
 * What a leader knows of one follower. In state `probe` it looks for the last index where the logs agree, with one message
 * at a time. In state `replicate` it sends entries without waiting for each answer, within a window of messages and bytes.
 */
export interface Progress {
  readonly id: NodeId;
  state: "probe" | "replicate";
  /** The last index up to which the follower's log is durable and equal to the leader's. */
  matchIndex: LogIndex;
  /**
   * The leader's heartbeat round number when `matchIndex` last rose. A message with a higher round number was sent after
   * that acknowledgement, so `provesLoss` can tell lost data from a delayed rejection.
   */
  matchRound: number;
  /**
   * Set if the follower has lost data: in heartbeat round `round` it rejected the entry at `index`, which it had
   * acknowledged before. Until it has the entry again, its responses do not count and it gets no entries.
   */
  lost: { readonly index: LogIndex; readonly round: number } | null;
  /** First index of the next message with entries. */
  nextIndex: LogIndex;
  /** A probe, or entries of unknown size, are in flight. No more entries are sent before the response. */
  paused: boolean;
  inflight: { readonly last: LogIndex; readonly bytes: number }[];
  /** When the follower last answered in this term. Before its first answer: the beginning of the leader's term. */
  contactAt: number;
  answered: boolean;
  ackedRound: number;
  sentRound: number;
  sentCommit: LogIndex;
  /** The commit index that a client of this follower is waiting for. The leader sends that commit index without delay. */
  awaitedCommit: LogIndex;
  /** Until this time the follower is assumed to serve clients, so its entries are not deferred (thrifty.ts). */
  hasClientsUntil?: number;
  /**
   * When the follower last acknowledged entries, or was sent some while none were in flight. Used to detect lost
   * messages.
   */
  movedAt: number;
  /** The follower has low election priority (priority.ts). */
  lowPriority: boolean;
  /** The follower has quiesced at the leader's request. */
  quiet: boolean;
  /**
   * True if the follower has been silent for so long that the cluster may quiesce without it. Its next response clears the
   * flag.
   */
  away: boolean;
  /**
   * The current size limit for one message to this follower. It is halved each time messages are lost, because on a slow
   * link a large message may time out at every attempt.
   */
  maxBytes: number;
  /** For a learner that awaits promotion: its current catch-up round (member-changes.ts). */
  catchUp?: CatchUpRound;
}

interface CatchUpRound {
  /** The round ends when the learner holds the log up to here. */
  readonly index: LogIndex;
  /** The duration of this catch-up round so far, and of the previous round, in heartbeats. */
  readonly beats: number;
  readonly beatsBefore: number;
  readonly keepsPace: boolean;
}

/** The least value of `maxBytes` on a slow link. */
const minBytes = 16 << 10;

/**
 * The limit on messages in flight is multiplied by this factor for a pipelined connection, which sends without waiting for
 * earlier responses. The normal limit would throttle such a connection, because each node's clients cause about eight
 * messages per round trip. Other connections keep the normal limit, and so get fewer, larger messages, which cost less.
 */
const pipelinedWindows = 16;

export function createProgress(id: NodeId, nextIndex: LogIndex, now: number, maxBytes: number): Progress {
  return {
    id,
    state: "probe",
    matchIndex: 0,
    matchRound: 0,
    lost: null,
    nextIndex,
    paused: false,
    inflight: [],
    contactAt: now,
    answered: false,
    ackedRound: 0,
    sentRound: 0,
    sentCommit: 0,
    awaitedCommit: 0,
    movedAt: now,
    lowPriority: false,
    quiet: false,
    away: false,
    maxBytes,
  };
}

/**
 * Whether another message may be sent to the follower. When lost messages have reduced `maxBytes`, the limit on bytes in
 * flight shrinks in proportion.
 */
export function windowIsOpen(
  progress: Progress,
  limits: Readonly<Record<"maxInflightMessages" | "maxInflightBytes" | "maxMessageBytes", number>>,
  isPipelined = false,
): boolean {
  if (progress.paused || progress.lost !== null) return false;
  if (progress.state === "probe") return true;
  if (progress.inflight.length >= limits.maxInflightMessages * (isPipelined ? pipelinedWindows : 1))
    return false;
  // Compare before dividing, because a `maxMessageBytes` of 0 or Infinity would make the quotient NaN.
  const share = progress.maxBytes < limits.maxMessageBytes ? progress.maxBytes / limits.maxMessageBytes : 1;
  return bytesInFlight(progress) < share * limits.maxInflightBytes;
}

export function bytesInFlight(progress: Progress): number {
  let bytes = 0;
  for (const message of progress.inflight) bytes += message.bytes;
  return bytes;
}

/**
 * Records that entries up to `last` were sent. `bytes` is undefined if their size is unknown. Such messages are sent one at
 * a time.
 */
export function recordSent(progress: Progress, last: LogIndex, bytes: number | undefined, now: number): void {
  if (progress.inflight.length === 0 && !progress.paused) progress.movedAt = now;
  if (progress.state === "probe" || bytes === undefined) {
    progress.paused = true;
    return;
  }
  progress.inflight.push({ last, bytes });
  progress.nextIndex = last + 1;
}

/**
 * Records that the follower has acknowledged the log up to `matchIndex`. Returns whether that is new to the leader.
 * `maxBytes`: the largest message on a fast link.
 */
export function recordAcknowledged(
  progress: Progress,
  matchIndex: LogIndex,
  now: number,
  maxBytes: number,
): boolean {
  const advanced = matchIndex > progress.matchIndex;
  if (advanced) {
    progress.maxBytes = Math.min(maxBytes, 2 * progress.maxBytes);
    progress.matchIndex = matchIndex;
    progress.movedAt = now;
  }
  if (progress.state === "probe") {
    // Ignore a stale acknowledgement: one that is not new and lies below the probed index. Any other acknowledgement shows
    // where the logs agree, so it ends the probing, even if it is not the response to the probe.
    if (!advanced && matchIndex + 1 < progress.nextIndex) return false;
    progress.state = "replicate";
    progress.paused = false;
    progress.nextIndex = progress.matchIndex + 1;
    progress.inflight = [];
    return true;
  }
  if (advanced) progress.paused = false;
  progress.nextIndex = Math.max(progress.nextIndex, progress.matchIndex + 1);
  while (progress.inflight.length > 0 && progress.inflight[0]!.last <= progress.matchIndex) {
    progress.inflight.shift();
  }
  return advanced;
}

/** Records that the follower must learn without delay when the log is committed up to `index`. */
export function recordAwaited(progress: readonly Progress[], follower: NodeId, index: LogIndex): void {
  for (const one of progress) {
    if (one.id === follower) one.awaitedCommit = Math.max(one.awaitedCommit, index);
  }
}

/**
 * Records that the follower refused a message whose previous index was `rejected`. `hint`: the last index where the logs may
 * agree. Returns false for an outdated refusal, which changes nothing.
 */
export function recordRejected(progress: Progress, rejected: LogIndex, hint: LogIndex): boolean {
  if (rejected <= progress.matchIndex) return false;
  if (progress.state === "probe" && rejected !== progress.nextIndex - 1) return false;
  becomeProbe(progress, Math.max(progress.matchIndex + 1, Math.min(rejected, hint + 1)));
  return true;
}

/**
 * Whether a rejection proves that the follower has lost entries. Within a term, a healthy follower never removes an entry
 * that it has acknowledged. So it has lost data if it rejects an acknowledged index in a message that was sent after the
 * acknowledgement. `round > matchRound` establishes that order, and so rules out late, duplicated and reordered rejections.
 */
export function provesLoss(progress: Progress, rejected: LogIndex, round: number): boolean {
  return (
    rejected > 0 &&
    rejected <= progress.matchIndex &&
    round > progress.matchRound &&
    round <= progress.sentRound
  );
}

/**
 * Whether a follower that had lost entries has them again. That happens if it was started on an old copy of its data
 * directory, and the current directory has since been put back.
 */
export function provesReturn({ lost, sentRound }: Progress, matchIndex: LogIndex, round: number): boolean {
  return lost !== null && matchIndex >= lost.index && round > lost.round && round <= sentRound;
}

/**
 * Messages in flight may be lost, so the leader resends from `matchIndex`, with smaller messages. A probe is not
 * repeated before the next heartbeat, so that a dead follower is not probed in a tight loop.
 */
export function recordLost(progress: Progress): void {
  progress.maxBytes = Math.max(Math.min(minBytes, progress.maxBytes), progress.maxBytes / 2);
  if (progress.state === "replicate") becomeProbe(progress, progress.matchIndex + 1);
}

function becomeProbe(progress: Progress, nextIndex: LogIndex): void {
  progress.state = "probe";
  progress.paused = false;
  progress.inflight = [];
  progress.nextIndex = nextIndex;
  progress.sentCommit = Math.min(progress.sentCommit, progress.matchIndex);
}

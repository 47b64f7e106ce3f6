import type { Core, LeaderState, PendingRead } from "./core.ts";
import { answerRead, electorateOf } from "./core.ts";
import { confirmsLeader } from "./hibernation.ts";
import { recordAwaited } from "./progress.ts";
import { onLeaderAbsent, probeReadId, recordActivity, wake } from "./quiescence.ts";
import { quorumValue } from "./quorum.ts";
import { recordClient } from "./thrifty.ts";
import type { ReadIndexRequest, ReadIndexResponse } from "./types.ts";

/**
 * Linearizable reads without a log entry: ReadIndex (thesis 6.4). The leader records its commit index as the read
 * index. A round of messages that starts afterwards proves that it still leads. The read is answered when its node has
 * applied the log up to the read index.
 */

export function onRead(core: Core, readId: number): void {
  const { state, settings, out } = core;
  if (state.role.type === "leader") {
    registerRead(core, state.role, { readId, from: null });
  } else if (state.leader !== null) {
    out.send.push({ type: "ReadIndex", from: settings.id, to: state.leader, term: state.term, readId });
  } else {
    answerRead(core, { readId, from: null }, null);
  }
}

export function onReadIndexRequest(core: Core, message: ReadIndexRequest): void {
  const { role } = core.state;
  const read = { readId: message.readId, from: message.from };
  wake(core);
  if (role.type !== "leader") answerRead(core, read, null);
  else registerRead(core, role, confirmsLeader(core, role, message) ? { ...read, isConfirmed: true } : read);
}

export function onReadIndexResponse(core: Core, message: ReadIndexResponse): void {
  const { readId, readIndex, from } = message;
  if (readId !== probeReadId) core.out.reads.push({ readId, readIndex });
  else if (readIndex === null) onLeaderAbsent(core, from);
}

function registerRead(core: Core, leader: LeaderState, read: Omit<PendingRead, "readIndex" | "round">): void {
  const pending: PendingRead = { ...read, readIndex: 0, round: 0 };
  leader.reads.push(pending);
  recordActivity(core);
  // The read waits until the term's first entry is committed. Before that, the commit index may not cover writes that an
  // earlier leader acknowledged.
  if (core.state.commitIndex < leader.firstIndex) return;
  startConfirmation(core, leader, pending);
  answerConfirmedReads(core);
}

/** Gives an index to the reads that waited until the term's first entry was committed. */
export function registerWaitingReads(core: Core): void {
  const { role, commitIndex } = core.state;
  if (role.type !== "leader" || commitIndex < role.firstIndex) return;
  for (const read of role.reads) if (read.readIndex === 0) startConfirmation(core, role, read);
  answerConfirmedReads(core);
}

/** Assigns a read its index and the heartbeat round that confirms it. All reads until the next `takeWork` share one round. */
function startConfirmation(core: Core, leader: LeaderState, read: PendingRead): void {
  if (!leader.roundOpen && !read.isConfirmed) {
    leader.round++;
    leader.roundOpen = true;
  }
  read.readIndex = core.state.commitIndex;
  if (!read.isConfirmed) read.round = leader.round;
  if (read.from === null) return;
  recordAwaited(leader.progress, read.from, read.readIndex);
  recordClient(core, leader, read.from);
}

export function answerConfirmedReads(core: Core): void {
  const { state, settings } = core;
  const configuration = electorateOf(state);
  if (state.role.type !== "leader" || configuration === null || state.role.reads.length === 0) return;
  const leader = state.role;
  const ackedRound = quorumValue(
    configuration,
    (id) =>
      id === settings.id
        ? Number.POSITIVE_INFINITY
        : (leader.progress.find((progress) => progress.id === id)?.ackedRound ?? 0),
    0,
  );
  const waiting: PendingRead[] = [];
  for (const read of leader.reads) {
    if (read.readIndex > 0 && read.round <= ackedRound) answerRead(core, read, read.readIndex);
    else waiting.push(read);
  }
  leader.reads = waiting;
}

import { probeReadId } from "../../../raft/quiescence.ts";
import type { AppendEntries } from "../../../raft/types.ts";
import type { NodeMessage } from "../../wire/messages.ts";

/**
 * The outgoing messages for one peer. There are two lanes, each with at most one call in flight: one for entries, one
 * for all else. So a heartbeat or a vote never waits behind a slow disk. Responses to a peer's call go into that call's
 * reply while it is open.
 */
export type Lane = "entries" | "control";

export interface ReplySlot {
  readonly lane: Lane;
  readonly messages: NodeMessage[];
  /** The reply waits for this write; 0 when it waits for none. */
  waitsFor: number;
  /** Then the reply is sent, even if the write is not durable yet. */
  readonly deadline: number;
  readonly send: (messages: readonly NodeMessage[]) => void;
}

export class PeerLink {
  readonly #queues: Record<Lane, NodeMessage[]> = { entries: [], control: [] };
  readonly #underWay: Record<Lane, boolean> = { entries: false, control: false };
  readonly #slots: ReplySlot[] = [];
  #lastCallWasProbe = false;

  /**
   * Queues a message on its lane. A heartbeat or a vote request replaces an older one of its kind. `afterWrite`: the
   * message has waited for the disk, like the replies that are held for it.
   */
  add(message: NodeMessage, afterWrite: boolean): void {
    if (isAnswer(message) && this.#answer(message, afterWrite)) return;
    const queue = this.#queues[laneOf(message)];
    if (message.type === "AppendEntries" && message.entries.length > 0) dropRepeated(queue, message);
    if (
      message.type === "RenewRequest" &&
      queue.some((one) => one.type === message.type && one.call === message.call)
    )
      return;
    if (isSuperseding(message)) {
      const older = queue.findIndex((queued) => queued.type === message.type && isSuperseding(queued));
      if (older >= 0) queue.splice(older, 1);
    }
    queue.push(message);
  }

  /** Takes the next batch of an idle lane, bounded in size. Its call is in flight until `finish`. */
  take(lane: Lane): readonly NodeMessage[] {
    const queue = this.#queues[lane];
    if (this.#underWay[lane] || queue.length === 0) return [];
    let count = 0;
    let bytes = 0;
    for (const message of queue) {
      bytes += payloadBytes(message);
      if (count > 0 && bytes > batchBytes) break;
      count++;
    }
    this.#underWay[lane] = true;
    const taken = queue.splice(0, count);
    if (lane === "control") this.#lastCallWasProbe = taken.every(isProbe);
    return taken;
  }

  /** Whether `take` would take something. */
  isWaiting(lane: Lane): boolean {
    return !this.#underWay[lane] && this.#queues[lane].length > 0;
  }

  isIdle(lane: Lane): boolean {
    return !this.#underWay[lane] && this.#queues[lane].length === 0;
  }

  /** Whether the control lane holds nothing but a waking follower's questions whether its leader still leads. */
  get isOnlyProbing(): boolean {
    return (this.#lastCallWasProbe || !this.#underWay.control) && this.#queues.control.every(isProbe);
  }

  get isEmpty(): boolean {
    return this.isIdle("entries") && this.isIdle("control") && this.#slots.length === 0;
  }

  finish(lane: Lane): void {
    this.#underWay[lane] = false;
  }

  open(slot: ReplySlot): void {
    this.#slots.push(slot);
  }

  get slots(): readonly ReplySlot[] {
    return this.#slots;
  }

  close(slot: ReplySlot): void {
    const position = this.#slots.indexOf(slot);
    if (position < 0) return;
    this.#slots.splice(position, 1);
    slot.send(slot.messages);
  }

  /**
   * Puts an answer into an open reply: one that is held for the disk, if the answer waited for it; otherwise one that
   * leaves now.
   */
  #answer(message: NodeMessage, afterWrite: boolean): boolean {
    const slot =
      this.#slots.find(({ waitsFor, lane }) => waitsFor > 0 === afterWrite && lane === answerLane(message)) ??
      this.#slots.find(({ waitsFor }) => waitsFor > 0 === afterWrite);
    slot?.messages.push(message);
    return slot !== undefined;
  }
}

/** Payloads of one call. In JSON a byte may become six, and a call's body is at most 16 MiB. */
const batchBytes = 2 << 20;

/** Whether a call with these messages has entries or commands, and so may be large. */
export function hasPayload(messages: readonly NodeMessage[]): boolean {
  return messages.some(
    (message) =>
      message.type === "Forward" || (message.type === "AppendEntries" && message.entries.length > 0),
  );
}

function payloadBytes(message: NodeMessage): number {
  if (message.type === "AppendEntries") return message.entries.reduce((sum, { size }) => sum + size, 0);
  if (message.type === "Forward") return message.commands.reduce((sum, { bytes }) => sum + bytes.length, 0);
  if (message.type === "RenewRequest") return message.timers.reduce((sum, { length }) => sum + length, 0);
  return 0;
}

/** When the leader resends from an index, the queued messages from that index on are dropped. */
function dropRepeated(queue: NodeMessage[], { prevLogIndex }: AppendEntries): void {
  for (let at = queue.length - 1; at >= 0; at--) {
    const queued = queue[at];
    if (queued?.type === "AppendEntries" && queued.prevLogIndex >= prevLogIndex) queue.splice(at, 1);
  }
}

function isProbe(message: NodeMessage): boolean {
  return message.type === "ReadIndex" && message.readId === probeReadId;
}

/**
 * Only these travel in a reply. A request must begin a call of its own: a reply may reach an instance of a Durable Object
 * that was replaced, which would confirm a stale read (raft/hibernation.ts).
 */
function isAnswer({ type }: NodeMessage): boolean {
  return (
    type === "AppendEntriesResponse" ||
    type === "RequestVoteResponse" ||
    type === "ReadIndexResponse" ||
    type === "ForwardResponse" ||
    type === "SnapshotPart" ||
    type === "RenewResponse" ||
    type === "MembersResponse"
  );
}

export function laneOf(message: NodeMessage): Lane {
  const hasEntries = message.type === "AppendEntries" && message.entries.length > 0;
  // Its answer is as large as a message with entries.
  return hasEntries || message.type === "SnapshotRequest" ? "entries" : "control";
}

function answerLane({ type }: NodeMessage): Lane {
  return type === "AppendEntriesResponse" || type === "SnapshotPart" ? "entries" : "control";
}

/** A heartbeat or a request for votes contains all that an older one of its kind said. */
function isSuperseding(message: NodeMessage): boolean {
  if (message.type === "AppendEntries") return message.entries.length === 0;
  return message.type === "RequestVote" || message.type === "LevelRequest";
}

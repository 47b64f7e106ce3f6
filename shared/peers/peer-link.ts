import type { AppendEntries } from "../raft/types.ts";
import type { NodeMessage } from "../replica/messages.ts";
import type { SendQueue } from "../replica/ports.ts";
import { MAX_BYTES_AHEAD, RpcWindow } from "./rpc-window.ts";

/** The pending reply to one of the peer's RPCs. It collects this node's responses until it is sent. */
export interface ReplySlot {
  readonly queue: SendQueue;
  readonly messages: NodeMessage[];
  /** The number of the disk write that the reply waits for, or 0 if it waits for none. */
  waitsFor: number;
  /** The time at which the reply is sent even if the write is not durable yet. */
  readonly deadline: number;
  readonly send: (messages: readonly NodeMessage[]) => void;
}

/**
 * The outgoing messages for one peer, in two queues: entries and control. Responses to a peer's RPC travel in that
 * RPC's reply if it is still pending.
 */
export class PeerLink {
  readonly window = new RpcWindow();
  readonly #queues: Record<SendQueue, NodeMessage[]> = { entries: [], control: [] };
  readonly #slots: ReplySlot[] = [];
  /** The send queue of each `Forward` message that is queued or in flight, by RPC id. */
  readonly #forwards = new Map<number, SendQueue>();
  /** The last log index of the newest AppendEntries that was sent with entries. */
  #sentUpTo = 0;

  /**
   * Queues a message for the peer. A heartbeat or a vote request replaces an older queued message of its kind. `afterWrite`
   * is true if the message has waited for a disk write; such a response goes into a reply that has waited too.
   */
  add(message: NodeMessage, afterWrite: boolean): void {
    if (isAnswer(message) && this.#answer(message, afterWrite)) return;
    const queue = queueOf(message);
    const queued = this.#queues[queue];
    if (message.type === "Forward") this.#forwards.set(message.call, queue);
    if (message.type === "AppendEntries" && message.entries.length > 0) dropRepeated(queued, message);
    if (isAlreadyQueued(queued, message)) return;
    if (isSuperseding(message)) {
      const older = queued.findIndex((one) => one.type === message.type && isSuperseding(one));
      if (older >= 0) queued.splice(older, 1);
    }
    queued.push(message);
  }

  /** Removes and returns the messages for the next RPC from one send queue, up to a size limit. */
  take(queue: SendQueue): readonly NodeMessage[] {
    const queued = this.#queues[queue];
    let count = 0;
    let bytes = 0;
    let entries = 0;
    for (const message of queued) {
      bytes += payloadBytes(message);
      if (message.type === "AppendEntries") entries += message.entries.length;
      if (count > 0 && (bytes > MAX_PAYLOAD_BYTES || entries > MAX_RPC_ENTRIES)) break;
      if (message.type === "AppendEntries" && queue === "entries")
        this.#sentUpTo = message.prevLogIndex + message.entries.length;
      count++;
    }
    return queued.splice(0, count);
  }

  /** Records that the RPC with these messages has succeeded or failed. */
  recordEnd(messages: readonly NodeMessage[]): void {
    for (const message of messages) if (message.type === "Forward") this.#forwards.delete(message.call);
  }

  isForwarding(rpcId: number): boolean {
    return this.#forwards.has(rpcId);
  }

  /**
   * The earliest time at which a `Forward` message can be sent without queueing, or Infinity if an RPC must end first. A
   * large `Forward` travels in the entries queue, and blocks later ones until it ends. A later one could otherwise overtake
   * it, and the leader ignores a `Forward` that is older than one it has seen.
   */
  get forwardsAt(): number {
    for (const queue of this.#forwards.values()) if (queue === "entries") return Number.POSITIVE_INFINITY;
    return this.window.opensAt("control");
  }

  /** Replaces each message in the entries queue with `rest(message)`, or drops it if the result is null. */
  trimEntries(rest: (message: NodeMessage) => NodeMessage | null): void {
    this.#queues.entries = this.#queues.entries.flatMap((message) => rest(message) ?? []);
  }

  /** Returns when the messages in this send queue may be sent, or Infinity if there are none or an RPC must end first. */
  rpcAt(queue: SendQueue): number {
    const [next] = this.#queues[queue];
    // Entries that are already in flight wait for that RPC's end, so that `trimEntries` can drop them.
    const repeats =
      queue === "entries" && next?.type === "AppendEntries" && next.prevLogIndex < this.#sentUpTo;
    if (next === undefined || (repeats && this.window.hasRpcs(queue))) return Number.POSITIVE_INFINITY;
    return this.window.opensAt(queue);
  }

  get hasQueued(): boolean {
    return this.#queues.entries.length + this.#queues.control.length > 0;
  }

  get isEmpty(): boolean {
    const { entries, control } = this.#queues;
    return entries.length + control.length + this.#slots.length === 0 && this.window.isEmpty;
  }

  open(slot: ReplySlot): void {
    this.#slots.push(slot);
  }

  get slots(): readonly ReplySlot[] {
    return this.#slots;
  }

  /** Sends the reply, unless it was sent already. */
  close(slot: ReplySlot): void {
    const position = this.#slots.indexOf(slot);
    if (position < 0) return;
    this.#slots.splice(position, 1);
    slot.send(slot.messages);
  }

  /**
   * Adds a response to a pending reply, and returns whether there was one. A response that waited for a disk write goes into
   * a reply that also waits for the disk. Other responses go into a reply that is about to be sent.
   */
  #answer(message: NodeMessage, afterWrite: boolean): boolean {
    const slot =
      this.#slots.find(
        ({ waitsFor, queue }) => waitsFor > 0 === afterWrite && queue === answerQueue(message),
      ) ?? this.#slots.find(({ waitsFor }) => waitsFor > 0 === afterWrite);
    slot?.messages.push(message);
    return slot !== undefined;
  }
}

/**
 * The payload limit of one RPC. JSON escaping can turn one byte into six, and the result must still fit the 16 MiB limit of
 * a request body.
 */
const MAX_PAYLOAD_BYTES = 2 << 20;
/**
 * The maximum number of entries in one RPC. A follower writes them all in one synchronous loop turn, so this limit keeps the
 * turn short.
 */
const MAX_RPC_ENTRIES = 4096;

/** Whether an RPC with these messages has entries or commands, and so may be large. */
export function hasPayload(messages: readonly NodeMessage[]): boolean {
  return messages.some(
    (message) =>
      message.type === "Forward" || (message.type === "AppendEntries" && message.entries.length > 0),
  );
}

export function payloadBytes(message: NodeMessage): number {
  if (message.type === "AppendEntries") return message.entries.reduce((sum, { size }) => sum + size, 0);
  if (message.type === "Forward") return message.commands.reduce((sum, { bytes }) => sum + bytes.length, 0);
  if (message.type === "RenewRequest")
    return (message.expired ?? message.timers).reduce((sum, { length }) => sum + length, 0);
  return 0;
}

/** Whether `message` is the retry of a request that has not left the queue yet. */
function isAlreadyQueued(queue: readonly NodeMessage[], message: NodeMessage): boolean {
  if (message.type === "RenewRequest")
    return queue.some((one) => one.type === message.type && one.call === message.call);
  if (message.type !== "LevelRequest") return false;
  return queue.some(
    (one) =>
      one.type === message.type &&
      one.level === message.level &&
      one.stateMachineVersion === message.stateMachineVersion,
  );
}

/** When the leader resends from an index, the queued messages from that index on are dropped. */
function dropRepeated(queue: NodeMessage[], { prevLogIndex }: AppendEntries): void {
  for (let at = queue.length - 1; at >= 0; at--) {
    const queued = queue[at];
    if (queued?.type === "AppendEntries" && queued.prevLogIndex >= prevLogIndex) queue.splice(at, 1);
  }
}

/**
 * Whether the message is a response, and so may travel in the reply to a peer's RPC. Requests must not. A Durable Object
 * instance that the platform has replaced gets no new RPCs, but still gets replies. It could answer a request from its
 * outdated state, and so confirm a stale read (raft/hibernation.ts).
 */
function isAnswer({ type }: NodeMessage): boolean {
  return (
    type === "AppendEntriesResponse" ||
    type === "RequestVoteResponse" ||
    type === "ReadIndexResponse" ||
    type === "ForwardResponse" ||
    type === "SnapshotPart" ||
    type === "RenewResponse" ||
    type === "LogsDiffer" ||
    type === "MembersResponse"
  );
}

export function queueOf(message: NodeMessage): SendQueue {
  // A large `Forward` message uses the entries queue, so that reads and session renewals do not wait behind it.
  if (message.type === "Forward")
    return payloadBytes(message) > MAX_BYTES_AHEAD.control ? "entries" : "control";
  const hasEntries = message.type === "AppendEntries" && message.entries.length > 0;
  // A SnapshotRequest uses the entries queue, because its response is as large as a message with entries.
  return hasEntries || message.type === "SnapshotRequest" ? "entries" : "control";
}

function answerQueue({ type }: NodeMessage): SendQueue {
  return type === "AppendEntriesResponse" || type === "LogsDiffer" || type === "SnapshotPart"
    ? "entries"
    : "control";
}

/** Whether the message makes an older queued message of its kind redundant, as a heartbeat or a vote request does. */
function isSuperseding(message: NodeMessage): boolean {
  if (message.type === "AppendEntries") return message.entries.length === 0;
  return message.type === "RequestVote";
}

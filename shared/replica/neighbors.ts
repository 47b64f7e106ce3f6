import type { AppendEntries, LogIndex, Message, NodeId } from "../raft/types.ts";
import type { Fingerprint, NodeMessage } from "./messages.ts";
import type { RequestOptions } from "./requests.ts";
import type { ErrorOf } from "./services.ts";
import type { Command } from "./state-machine/command.ts";

/** What a replica needs from the other rooms of its node. shared/node/wiring.ts connects them. */
export interface Neighbors {
  readonly outbox: Outbox;
  readonly replies: Replies;
  readonly members: Members;
  readonly peerFacts: PeerFacts;
  readonly availability: Availability;
}

/** The send queues to the peers (shared/peers). */
export interface Outbox {
  /** Queues a message. */
  post(message: NodeMessage): void;
  /** Queues a message that has waited for a write, which is now durable. */
  postAfterWrite(message: NodeMessage): void;
  /** Starts an RPC for every queue that has messages and may send now. */
  flush(now: number): void;
  /** When `flush` can next start an RPC that is waiting for its time. */
  readonly rpcAt: number;
  /** When the next `Forward` to `peer` could leave. */
  forwardsAt(peer: NodeId): number;
  /** Whether the `Forward` with this RPC id is queued or in flight. */
  readonly isForwarding: (rpcId: number) => boolean;
  /** Whether an RPC with entries to `peer` is in flight. */
  isSendingTo(peer: NodeId): boolean;
  /** Whether entries are sent to `peer` while earlier entries are still in flight. */
  readonly pipelinesTo: (peer: NodeId) => boolean;
  /** When entries may next go to a majority, or null if the majority needs no distant peer, whose RPCs are spaced out. */
  readonly majorityPacedUntil: number | null;
  /** See `Transport.getsReceipts`. */
  getsReceiptsFrom(peer: NodeId): boolean;
  dropCaches(): void;
  /** Stops sending RPCs, and ignores later replies. */
  close(): void;
}

/** The open replies to the peers' RPCs, which carry this node's responses (shared/peers). */
export interface Replies {
  /** Sends the replies to this turn's RPCs, except those with a message that is `waiting` for the write `writeNumber`. */
  endTurn(waiting: readonly NodeMessage[], writeNumber: number): void;
  /** Sends the replies that waited for writes up to number `written`, and those that have waited long enough. */
  settle(written: number, now: number): void;
  /** The earliest deadline of an open reply. */
  readonly replyAt: number;
  dropCaches(): void;
  /** Sends all open replies with the messages that they have so far. */
  close(): void;
}

/** Who the members are, and whether their messages can be trusted (shared/membership). */
export interface Members {
  /** Null until the entry with the cluster's id is known to be committed. */
  readonly clusterId: string | null;
  /** Whether the peers form a cluster that has no place for this node. */
  readonly isOutside: boolean;
  /** Whether the cluster is a group, whose members are fixed and whose data can be deleted. */
  readonly isGroup: boolean;
  addressOf(id: NodeId): string | null;
  /** The incarnation that a member last reported. */
  runOf(id: NodeId): string | undefined;
  /** Returns the message that the core may see instead of a received one, or null to drop it. */
  screen(message: Message): Message | null;
  /** The fingerprint that an AppendEntries carries for its previous entry. */
  fingerprintAt(index: LogIndex): Fingerprint | undefined;
  /** Adds a fingerprint to any other message of the core. The turn's new entries must be in the log's tail. */
  withFingerprint(message: Exclude<Message, AppendEntries>): NodeMessage;
  /** Whether the records of the peers must be written now, instead of with a later write. */
  readonly needsWrite: boolean;
  /** Saves those records in the caller's transaction. Changes that are not worth a row of their own need `all`. */
  save(all: boolean): void;
}

/** How the peers are doing (shared/health). */
export interface PeerFacts {
  /** Whether the last RPC to this member succeeded. */
  canReach(id: NodeId): boolean;
  /** Whether RPCs to this member have failed recently, if only large ones. */
  hasFailures(id: NodeId): boolean;
  /** Whether a majority of the voters has disk space for new values. */
  majorityHasSpace(): boolean;
}

/** The kinds of requests for which a node can be unavailable. `pending` stands for those that it has already accepted. */
export type RequestKind = "request" | "wait" | "pending" | "repeat" | "staleRead" | "staleBackup";

/** A condition under which a node refuses requests. */
export interface Unavailable {
  readonly name: string;
  readonly errorOf: ErrorOf;
}

/** Whether the node serves clients, and why not (shared/health). */
export interface Availability {
  blockerOf(kind: RequestKind): Unavailable | null;
  /** Why no leader is known, as far as this node can tell. */
  whyNoLeader(): string | null;
  /** Why a request has timed out, as far as this node can tell. */
  whyNoAnswer(): string | null;
}

/** Holds back commands that not all members support yet (shared/membership). */
export interface VersionHold {
  mustWait(command: Command, options: RequestOptions): boolean;
  /** Resolves when the command need not wait any longer, with the time that is left of its timeout. */
  hold(command: Command, options: RequestOptions): Promise<number>;
}

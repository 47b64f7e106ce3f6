import type { RaftLiteError } from "../errors.ts";
import type { LogIndex, NodeId } from "../raft/types.ts";
import type { Fingerprint, NodeMessage } from "../replica/messages.ts";
import type { ExchangeBody, SendQueue, TransportReply } from "../replica/ports.ts";
import type { FailedRpc, RpcFailure } from "./rpc-failure.ts";
import type {
  ExchangeRequest,
  ExchangeResponse,
  Introduction,
  LeaderNotes,
  RequestHead,
  ResponseHead,
} from "./wire/exchange.ts";

/** Decides whom this node talks to, and in whose name (shared/membership). */
export interface PeerGate {
  /** This node's identity, as the same object until a field changes. */
  introduction(): Introduction;
  addressOf(id: NodeId): string | null;
  storeIdOf(id: NodeId): string | null;
  /** Whether `id` is in the log's configuration or, while there is none, in the provisional one. */
  isMember(id: NodeId): boolean;
  /** A quarantined node has lost data, so its votes and acknowledgements would be wrong. */
  readonly isQuarantined: boolean;
  /** See `Members.fingerprintAt`. */
  fingerprintAt(index: LogIndex): Fingerprint | undefined;
  /**
   * Call it when an RPC begins, and pass the RPC's end to the returned function. That function records what the reply shows
   * about the peer, and returns the verdict. `peer` is the addressed member, or null for a discovery request.
   */
  expectReply(head: RequestHead, peer: NodeId | null, hasMessages: boolean): (end: RpcEnd) => ReplyVerdict;
  /** Records whether an RPC from a send queue has reached its member. */
  recordOutcome(peer: NodeId, reached: boolean): void;
  /** Judges an incoming RPC, and records what it shows about the sender. `from` is the sender's IP address, if known. */
  admit(rpc: ExchangeRequest, from: string | undefined): RequestVerdict;
  /** Whether an admitted message may enter the loop. */
  mayReachCore(message: NodeMessage): boolean;
}

/**
 * `deliver`: the reply's messages go to the loop. `drop`: the reply is an error, or its sender is rejected. `no-peer`: the
 * reply is valid, but comes from this node itself or from an unidentified node.
 */
export type ReplyVerdict = "deliver" | "drop" | "no-peer";

/** `extra` holds further fields for the reply's header. */
export type RequestVerdict =
  | { readonly type: "deliver"; readonly extra: Partial<ResponseHead> | undefined }
  /** The messages are dropped, and the reply has only this node's identity. `peer` is the sender's id if it is a member. */
  | {
      readonly type: "introduce";
      readonly extra: Partial<ResponseHead> | undefined;
      readonly peer: NodeId | null;
    }
  /** The sender may be a clone. The messages are delivered if `confirmation` resolves with null. */
  | {
      readonly type: "confirm";
      readonly extra: Partial<ResponseHead> | undefined;
      readonly confirmation: Promise<RaftLiteError | null>;
    }
  | { readonly type: "refuse"; readonly error: RaftLiteError }
  /** The RPC is a part of a larger one, which is judged when it is complete. */
  | { readonly type: "part" };

/** How an RPC from a send queue has ended. */
export interface RpcOutcome {
  readonly peer: NodeId;
  readonly queue: SendQueue;
  readonly messages: readonly NodeMessage[];
  /** The encoded request, for its size. */
  readonly request: ExchangeBody;
  readonly startedAt: number;
  /** The addressed member has replied, and the reply was accepted. */
  readonly reached: boolean;
}

/** Learns how RPCs end, and adds its findings to their headers (shared/health). */
export interface RpcObserver {
  /** Records that a node has answered at `address`. `hasPayload`: see `FailedRpc`. */
  recordSuccess(address: string, hasPayload: boolean): void;
  /** Records that an RPC to `address` got no reply, or an error other than a node's refusal. */
  recordFailure(address: string, failure: RpcFailure, rpc: FailedRpc): void;
  /** Called in addition, for an RPC from a send queue. It concerns the member, whereas the two above concern an address. */
  recordOutcome(outcome: RpcOutcome): void;
  /** Records the header of an admitted request. */
  recordRequest(head: RequestHead): void;
  /** Records the header of an admitted response. */
  recordResponse(head: ResponseHead): void;
  /** What this node, if it leads, tells the peer at `address`. */
  notesFor(address: string): LeaderNotes;
  /** See `ExchangeResponse.cannotCall`. */
  readonly cannotCall: NodeId | null;
}

/**
 * The result of an RPC. `refusal`: the peer rejects this node. `error`: any other status except 200, from a node or a proxy.
 * `unreadable`: status 200, with a body that is no exchange.
 */
export type RpcEnd =
  | { readonly type: "exchange"; readonly response: ExchangeResponse }
  | { readonly type: "refusal" | "error"; readonly reply: TransportReply }
  | { readonly type: "unreadable"; readonly reply: TransportReply; readonly error: unknown };

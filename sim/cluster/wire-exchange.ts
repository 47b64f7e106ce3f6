import { KnownHeads, unpackRequest } from "../../shared/peers/wire/wire-packed.ts";
import type { NodeId } from "../../shared/raft/types.ts";
import type { ExchangeBody } from "../../shared/replica/ports.ts";

/** The fields of messages that the invariants check. */
export interface WireMessage {
  readonly type: string;
  readonly term: number;
  readonly voteGranted?: boolean;
  readonly preVote?: boolean;
  readonly requestTerm?: number;
  readonly success?: boolean;
  readonly matchIndex?: number;
  readonly leaderId?: string;
  readonly boot?: number;
  readonly round?: number;
  readonly commands?: readonly { readonly floor: number }[];
  readonly prevLogIndex?: number;
  readonly entries?: readonly unknown[];
}

interface WireExchange {
  readonly clusterId?: string | null;
  readonly toStoreId?: string;
  readonly messages?: readonly WireMessage[];
}

const knownHeads = new KnownHeads();

/** Decodes the body of an RPC that is sent to the node `to`. The body may be JSON or binary. */
export function readExchange(body: ExchangeBody, to: NodeId): WireExchange {
  return (typeof body === "string" ? JSON.parse(body) : unpackRequest(body, to, knownHeads)) as WireExchange;
}

import type { NodeId } from "../raft/types.ts";
import type { NodeMessage } from "../replica/messages.ts";
import type { ExchangeBody, SendQueue, TransportReply } from "../replica/ports.ts";
import { TransportError } from "../replica/ports.ts";
import { alterationOf } from "./alteration.ts";
import type { RpcEnd, RpcObserver } from "./collaborators.ts";
import { hasPayload } from "./peer-link.ts";
import type { RpcFailure } from "./rpc-failure.ts";
import { errorCodeOf, failureOfError, failureOfReply } from "./rpc-failure.ts";
import type { SenderParts } from "./rpc-parts.ts";
import { PartSender } from "./rpc-parts.ts";
import type { ExchangeHead, RequestHead } from "./wire/exchange.ts";
import { decodeResponse, encodeExchange } from "./wire/wire.ts";
import { KnownHeads, packExchange, unpackResponse } from "./wire/wire-packed.ts";

export interface RpcParts extends SenderParts {
  readonly id: NodeId;
}

/** Receives the encoded request of an RPC, for a caller that may need its size later. */
export interface SentRequest {
  body: ExchangeBody;
}

/**
 * Sends RPCs to peers, parses the replies, and records each success or failure. If an RPC may have failed because of its
 * size, later RPCs are split into parts.
 */
export class PeerRpcs {
  readonly #parts: RpcParts;
  readonly #observer: RpcObserver;
  readonly #sender: PartSender;
  readonly #knownReplies = new KnownHeads();
  #closed = false;

  constructor(parts: RpcParts, observer: RpcObserver) {
    this.#parts = parts;
    this.#observer = observer;
    this.#sender = new PartSender(parts);
  }

  /** Sends one RPC. Rejects with a TransportError if there is no reply. The transfer time of the body is added to `timeoutMs`. */
  async post(
    head: RequestHead,
    messages: readonly NodeMessage[],
    timeoutMs: number,
    queue?: SendQueue,
    sent?: SentRequest,
  ): Promise<RpcEnd> {
    const address = head.to;
    const { transport } = this.#parts.options.host;
    const isPacked = transport.carriesBytes?.(address) || (queue && transport.pipelines?.(address, queue));
    const body = encode(head, messages, isPacked === true);
    if (sent !== undefined) sent.body = body;
    const rpc = {
      hasPayload: head.padding !== undefined || hasPayload(messages),
      bytes: () => this.#sender.requestBytes(address, body),
    };
    const fail = async (failure: RpcFailure, mayBeSize: boolean) => {
      if (this.#closed) return;
      if (mayBeSize && typeof body === "string" && (await this.#sender.shrink(head, rpc.bytes(), timeoutMs)))
        return;
      if (!this.#closed) this.#observer.recordFailure(address, failure, rpc);
    };
    let reply: TransportReply;
    try {
      reply = await this.#sender.post(head, body, timeoutMs, queue);
    } catch (error) {
      // A broken connection may mean that a proxy found the RPC too large, so try splitting later RPCs. After a timeout that
      // is not needed, because the leader then sends smaller batches anyway.
      await fail(failureOfError(error), error instanceof TransportError && error.failure === "broken");
      throw error;
    }
    const end = this.#read(reply);
    const altered = end.type === "unreadable" ? alterationOf(end.error, address) : null;
    if (altered !== null) {
      // The reply counts as lost. It does not show that the address belongs to another program.
      this.#parts.reporter.report(altered);
      const lost = new TransportError("broken", `the reply of ${address} does not match its checksum`);
      await fail(failureOfError(lost), false);
      throw lost;
    }
    if (end.type === "exchange" || end.type === "refusal")
      this.#observer.recordSuccess(address, rpc.hasPayload);
    // Suspect the RPC's size after status 413, or after an error without a node's error code, which may come from a proxy.
    // Any other error shows that the RPC reached the node.
    else await fail(failureOfReply(reply), reply.status === 413 || errorCodeOf(reply) === null);
    return end;
  }

  #read(reply: TransportReply): RpcEnd {
    const { status, body } = reply;
    if (status !== 200) {
      const isRefusal = (status === 401 || status === 403) && errorCodeOf(reply) !== null;
      return { type: isRefusal ? "refusal" : "error", reply };
    }
    const { id } = this.#parts;
    try {
      const response =
        typeof body === "string" ? decodeResponse(body, id) : unpackResponse(body, id, this.#knownReplies);
      return { type: "exchange", response };
    } catch (error) {
      return { type: "unreadable", reply, error };
    }
  }

  dropCaches(): void {
    this.#knownReplies.clear();
  }

  /** Stops recording failures, because RPCs that fail during shutdown say nothing about a peer's health. */
  close(): void {
    this.#closed = true;
  }
}

export function encode(
  head: ExchangeHead,
  messages: readonly NodeMessage[],
  isPacked: boolean,
): ExchangeBody {
  return isPacked ? packExchange(head, messages) : encodeExchange({ ...head, messages });
}

import type { NodeId } from "../raft/types.ts";
import type { NodeMessage } from "../replica/messages.ts";
import type { Replies } from "../replica/neighbors.ts";
import type { NodeReporter } from "../replica/observe/node-reporter.ts";
import type { ReplicaOptions } from "../replica/options.ts";
import type { Clock, ExchangeBody } from "../replica/ports.ts";
import type { Turns } from "../replica/turns.ts";
import { alterationOf } from "./alteration.ts";
import type { PeerGate, RpcObserver } from "./collaborators.ts";
import { OpenReplies } from "./open-replies.ts";
import { encode } from "./peer-rpcs.ts";
import { problemReply } from "./problem-reply.ts";
import type { RpcClient } from "./rpc-client.ts";
import { PartReceiver } from "./rpc-parts.ts";
import type { ExchangeReply, ExchangeRequest, ResponseHead } from "./wire/exchange.ts";
import { decodeRequest } from "./wire/wire.ts";
import { KnownHeads, unpackRequest } from "./wire/wire-packed.ts";

interface RpcServerParts {
  readonly client: RpcClient;
  readonly clock: Clock;
  readonly gate: PeerGate;
  readonly id: NodeId;
  readonly observer: RpcObserver;
  readonly options: ReplicaOptions;
  readonly reporter: NodeReporter;
  readonly turns: Turns;
}

/** Decodes incoming RPCs, passes the admitted messages to the loop, and replies with the loop's responses. */
export class RpcServer implements Replies {
  readonly #parts: RpcServerParts;
  readonly #knownRequests = new KnownHeads();
  readonly #split = new PartReceiver();
  readonly #replies: OpenReplies;
  /**
   * Counts the messages that arrived on the routes for hand-written Raft messages (single-message.ts). The count gives each
   * of them a unique sender id.
   */
  #singles = 0;

  constructor(parts: RpcServerParts) {
    this.#parts = parts;
    this.#replies = new OpenReplies(parts.client.links, parts.clock, parts.client.rpcTimeoutMs / 2);
  }

  /** Handles one incoming RPC, and resolves with the reply. `from` is the sender's IP address, if the host knows it. */
  receive(body: ExchangeBody, from?: string): Promise<ExchangeReply> {
    const { clock, gate, id, observer, options, reporter } = this.#parts;
    const isPacked = typeof body !== "string";
    let rpc: ExchangeRequest;
    try {
      rpc = isPacked ? unpackRequest(body, id, this.#knownRequests) : decodeRequest(body, id);
    } catch (error) {
      const altered = alterationOf(error, from ?? null);
      if (altered !== null) reporter.report(altered);
      return Promise.resolve(problemReply(error));
    }
    if (rpc.depth !== undefined) options.host.callDepth?.record(rpc.depth);
    const deliver = (extra: Partial<ResponseHead> | undefined) =>
      this.#deliver(rpc.id, rpc.messages, (messages) => this.#reply(rpc.id, messages, extra, isPacked));
    const verdict = gate.admit(rpc, from);
    switch (verdict.type) {
      case "deliver":
        observer.recordRequest(rpc);
        return deliver(verdict.extra);
      case "confirm":
        return verdict.confirmation.then((error) => (error ? problemReply(error) : deliver(verdict.extra)));
      case "introduce":
        return Promise.resolve(this.#reply(verdict.peer, [], verdict.extra, isPacked));
      case "refuse":
        return Promise.resolve(problemReply(verdict.error));
      case "part": {
        const whole = this.#split.take(rpc.id, rpc.part!, clock.now());
        return typeof whole === "string" ? this.receive(whole, from) : Promise.resolve(whole);
      }
    }
  }

  #reply(
    peer: NodeId | null,
    messages: readonly NodeMessage[],
    extra: Partial<ResponseHead> | undefined,
    isPacked: boolean,
  ): ExchangeReply {
    const { cannotCall } = this.#parts.observer;
    const self = this.#parts.gate.introduction();
    // The encoding of the plain introduction is cached.
    const isPlain = extra === undefined && cannotCall === null;
    const head = isPlain ? self : { ...self, ...extra, ...(cannotCall !== null && { cannotCall }) };
    return { status: 200, body: encode(head, messages, isPacked), peer };
  }

  /** Passes messages to the loop. Resolves with the loop's responses, once the writes that they depend on are durable. */
  #deliver<Reply>(
    peer: NodeId,
    messages: readonly NodeMessage[],
    answer: (messages: readonly NodeMessage[]) => Reply,
  ): Promise<Reply> {
    return new Promise((resolve) => {
      this.#replies.open(peer, this.#parts.client.linkTo(peer), messages, (answers) =>
        resolve(answer(answers)),
      );
      for (const message of messages)
        if (this.#parts.gate.mayReachCore(message)) this.#parts.turns.enqueue(message);
    });
  }

  /**
   * Like `#deliver`, for a message from a single-message route. Any client may send such a message in a member's name. So
   * the message gets a unique sender id, and its response is never confused with a response to that member.
   */
  deliverSingle<Reply>(
    message: NodeMessage,
    answer: (messages: readonly NodeMessage[]) => Reply,
  ): Promise<Reply> {
    const from = `${message.from}#${++this.#singles}`;
    // TimeoutNow keeps its real sender id, because Raft checks who sent it. It has no response, so no response can be
    // confused.
    return this.#deliver(from, [message.type === "TimeoutNow" ? message : { ...message, from }], answer);
  }

  endTurn(waiting: readonly NodeMessage[], writeNumber: number): void {
    this.#replies.endTurn(waiting, writeNumber);
  }

  /** Sends the replies that waited for writes up to number `written`, which are now durable, and drops expired state. */
  settle(written: number, now: number): void {
    this.#replies.settle(written, now);
    this.#split.expire(now);
    this.#parts.client.dropIdleLinks();
  }

  get replyAt(): number {
    return this.#replies.nextAt;
  }

  dropCaches(): void {
    this.#knownRequests.clear();
  }

  close(): void {
    this.#replies.close();
  }
}

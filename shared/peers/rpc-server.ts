import { RaftLiteError } from "../errors.ts";
import type { CommitWatch } from "../health/peers/commit-watch.ts";
import type { RpcVerdict } from "../membership/admission/checks.ts";
import type { PeerAdmission } from "../membership/discovery/peer-admission.ts";
import type { PeerDirectory } from "../membership/discovery/peer-directory.ts";
import type { PeerRefusal } from "../membership/identity/peer-refusals.ts";
import type { NodeId } from "../raft/types.ts";
import type { NodeMessage } from "../replica/messages.ts";
import type { Uses } from "../replica/node-context.ts";
import type { ExchangeBody } from "../replica/ports.ts";
import { alterationOf } from "./alteration.ts";
import { OpenReplies } from "./open-replies.ts";
import { encode } from "./peer-rpcs.ts";
import { problemReply } from "./problem-reply.ts";
import type { RpcClient } from "./rpc-client.ts";
import { PartReceiver } from "./rpc-parts.ts";
import type { ExchangeReply, ExchangeRequest, ResponseHead } from "./wire/exchange.ts";
import { decodeRequest } from "./wire/wire.ts";
import { KnownHeads, unpackRequest } from "./wire/wire-packed.ts";

type RpcServerContext = Uses<"options" | "clock" | "enqueue" | "reporter">;

/** Handles incoming RPCs according to the verdicts of `PeerAdmission`. */
export class RpcServer {
  readonly #context: RpcServerContext;
  readonly #id: NodeId;
  readonly #directory: PeerDirectory;
  readonly #admission: PeerAdmission;
  readonly #client: RpcClient;
  readonly #commits: CommitWatch;
  readonly #knownRequests = new KnownHeads();
  readonly #parts = new PartReceiver();
  readonly #replies: OpenReplies;
  /**
   * Counts the messages that arrived on the routes for hand-written Raft messages (single-message.ts). The count gives each
   * of them a unique sender id.
   */
  #singles = 0;

  constructor(
    context: RpcServerContext,
    directory: PeerDirectory,
    admission: PeerAdmission,
    client: RpcClient,
    commits: CommitWatch,
  ) {
    this.#context = context;
    this.#id = directory.introduction().id;
    this.#directory = directory;
    this.#admission = admission;
    this.#client = client;
    this.#commits = commits;
    this.#replies = new OpenReplies(client.links, context.clock, client.rpcTimeoutMs / 2);
  }

  /** Handles one incoming RPC, and resolves with the reply. `from` is the sender's IP address, if the host knows it. */
  receive(body: ExchangeBody, from?: string): Promise<ExchangeReply> {
    const isPacked = typeof body !== "string";
    let rpc: ExchangeRequest;
    try {
      rpc = isPacked ? unpackRequest(body, this.#id, this.#knownRequests) : decodeRequest(body, this.#id);
    } catch (error) {
      const altered = alterationOf(error, from ?? null);
      if (altered !== null) this.#context.reporter.report(altered);
      return Promise.resolve(problemReply(error));
    }
    if (rpc.depth !== undefined) this.#context.options.host.callDepth?.record(rpc.depth);
    const verdict = this.#admission.admitRpc(rpc, from);
    if (verdict === null) {
      const whole = this.#parts.take(rpc.id, rpc.part!, this.#context.clock.now());
      return typeof whole === "string" ? this.receive(whole, from) : Promise.resolve(whole);
    }
    const { hint } = verdict;
    const reply = (messages: readonly NodeMessage[], peer: NodeId | null, also?: Partial<ResponseHead>) => {
      const self = this.#directory.introduction();
      const { reported } = this.#client.leaderReach;
      const hinted = hint === undefined ? self : { ...self, ...hint };
      const head = reported === null ? hinted : { ...hinted, cannotCall: reported };
      return { status: 200, body: encode(also ? { ...head, ...also } : head, messages, isPacked), peer };
    };
    const deliver = () => this.#deliver(rpc.id, rpc.messages, (messages) => reply(messages, rpc.id));
    switch (verdict.type) {
      case "refuse":
        return Promise.resolve(this.#refusalReply(verdict.refusal));
      case "introduce":
        return Promise.resolve(reply([], ...introduceReply(verdict, rpc.id)));
      case "ask-back":
        return this.#askBack(rpc).then((refused) => refused ?? deliver());
      case "deliver":
        this.#commits.recordRpc(rpc);
        return deliver();
    }
  }

  /**
   * Asks the member's own address whether it knows the sender's incarnation, because the sender may be a clone. Resolves
   * with null if the incarnation is confirmed, and otherwise with the error to reply.
   */
  async #askBack(rpc: ExchangeRequest): Promise<ExchangeReply | null> {
    const client = this.#client;
    const { id, storeId, run } = rpc;
    const reached = await client.ask(id, client.rpcTimeoutMs / 2, storeId, run);
    const verdict = this.#admission.admitAfterAskBack(rpc);
    if (verdict.type === "refuse") return this.#refusalReply(verdict.refusal);
    if (verdict.type === "deliver" && !client.isClosed) return null;
    if (!reached && rpc.messages.some(({ type }) => type === "AppendEntries"))
      client.leaderReach.recordUnconfirmed(id);
    const message = `node ${this.#id} could not reach node ${id} to verify that it sent this RPC`;
    return problemReply(new RaftLiteError("not-confirmed", message, { status: 503 }));
  }

  #refusalReply(refusal: PeerRefusal): ExchangeReply {
    // The rejection includes the cluster id: a sender without a cluster must learn that one exists, or it may found another.
    const options = { status: 403, details: { clusterId: this.#directory.clusterId } };
    return problemReply(new RaftLiteError(refusal.code, refusal.message, options));
  }

  /** Passes messages to the loop. Resolves with the loop's responses, once the writes that they depend on are durable. */
  #deliver<Reply>(
    peer: NodeId,
    messages: readonly NodeMessage[],
    answer: (messages: readonly NodeMessage[]) => Reply,
  ): Promise<Reply> {
    return new Promise((resolve) => {
      this.#replies.open(peer, this.#client.linkTo(peer), messages, (answers) => resolve(answer(answers)));
      for (const message of messages)
        if (this.#directory.mayReachCore(message)) this.#context.enqueue(message);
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
    this.#parts.expire(now);
    this.#client.dropIdleLinks();
  }

  /** The earliest deadline of a pending reply. */
  get replyAt(): number {
    return this.#replies.nextAt;
  }

  dropCaches(): void {
    this.#knownRequests.clear();
  }

  /** Sends all pending replies with the messages that they have so far. */
  close(): void {
    this.#replies.close();
  }
}

/**
 * Returns the parts of the reply to an RPC whose messages are dropped (verdict `introduce`). The first is
 * `ExchangeReply.peer`: the sender's id if it has passed `checkSender`, otherwise null. The second holds header fields that
 * tell the sender the reason.
 */
function introduceReply(
  verdict: Extract<RpcVerdict, { type: "introduce" }>,
  sender: NodeId,
): [peer: NodeId | null, also?: Partial<ResponseHead>] {
  switch (verdict.reason) {
    case "no-slot":
      return [null, { noPlace: true }];
    case "meant-for-another":
    case "own-rpc":
    case "id-still-taken":
    case "sender-not-accepted":
      return [null];
    case "asks-for-clone":
      return [sender, { denied: true }];
    case "new-incarnation":
    case "no-messages":
      return [sender];
  }
}

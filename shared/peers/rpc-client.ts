import { quorumValue } from "../raft/quorum.ts";
import type { NodeId } from "../raft/types.ts";
import type { RaftReader } from "../replica/core.ts";
import type { DurableView } from "../replica/durable-view.ts";
import type { NodeMessage } from "../replica/messages.ts";
import type { Outbox } from "../replica/neighbors.ts";
import type { SendQueue } from "../replica/ports.ts";
import { MAX_PIPELINED_RPCS, TransportError, wasNeverSent } from "../replica/ports.ts";
import type { RpcFailed } from "../replica/turns.ts";
import type { PeerGate, ReplyVerdict, RpcEnd, RpcObserver } from "./collaborators.ts";
import { hasPayload, PeerLink, payloadBytes } from "./peer-link.ts";
import type { RpcParts, SentRequest } from "./peer-rpcs.ts";
import { encode, PeerRpcs } from "./peer-rpcs.ts";
import { probe } from "./probe.ts";
import { unacknowledged } from "./unacknowledged.ts";
import type { Introduction, RequestHead } from "./wire/exchange.ts";

interface RpcClientParts extends RpcParts {
  readonly durable: DurableView;
  readonly inFlight: RpcsInFlight;
  readonly raft: RaftReader;
}

/** The addresses of the RPCs in flight, one item for each RPC. */
export type RpcsInFlight = Readonly<Record<SendQueue, string[]>>;

interface ExchangeOptions {
  /** The addressed member. Default: none, for an RPC that finds out which node is at the address. */
  readonly peer?: NodeId;
  /** The store id that the receiver must have. */
  readonly storeId?: string | null;
  readonly messages?: readonly NodeMessage[];
  readonly queue?: SendQueue;
  readonly sent?: SentRequest;
  /** An incarnation that has sent an RPC in the peer's name, which the peer must confirm or deny. */
  readonly asksFor?: string | undefined;
}

const queues: readonly SendQueue[] = ["control", "entries"];

/** Queues this node's messages by peer, sends them in batched RPCs (exchanges), and passes the responses to the loop. */
export class RpcClient implements Outbox {
  /**
   * The outgoing queues for each peer. `RpcServer` registers its pending replies here, so that a response message can be
   * sent in the reply to the peer's RPC.
   */
  readonly links = new Map<NodeId, PeerLink>();
  /** The timeout of an RPC with control messages. RPCs from the entries queue get twice as long. */
  readonly rpcTimeoutMs: number;
  readonly #parts: RpcClientParts;
  #gate!: PeerGate;
  #observer!: RpcObserver;
  #rpcs!: PeerRpcs;
  /** The cached header of outgoing RPCs, by address. It holds this node's introduction, which rarely changes. */
  readonly #heads = new Map<string, { readonly of: Introduction; readonly head: RequestHead }>();
  #closed = false;

  constructor(parts: RpcClientParts) {
    this.#parts = parts;
    this.rpcTimeoutMs = parts.options.timings.electionTimeoutMinMs;
  }

  /** Call it before the first RPC. Both collaborators send RPCs themselves, so they are created after this client. */
  connect(gate: PeerGate, observer: RpcObserver): void {
    this.#gate = gate;
    this.#observer = observer;
    this.#rpcs = new PeerRpcs(this.#parts, observer);
  }

  post(message: NodeMessage): void {
    this.linkTo(message.to).add(message, false);
  }

  postAfterWrite(message: NodeMessage): void {
    this.linkTo(message.to).add(message, true);
  }

  linkTo(peer: NodeId): PeerLink {
    let link = this.links.get(peer);
    if (!link) {
      link = new PeerLink();
      this.links.set(peer, link);
    }
    return link;
  }

  forwardsAt(peer: NodeId): number {
    if (!this.#hasRoom(peer, "control")) return Number.POSITIVE_INFINITY;
    return this.links.get(peer)?.forwardsAt ?? Number.NEGATIVE_INFINITY;
  }

  readonly isForwarding = (rpcId: number): boolean =>
    this.links.values().some((link) => link.isForwarding(rpcId));

  isSendingTo(peer: NodeId): boolean {
    return this.links.get(peer)?.window.hasRpcs("entries") ?? false;
  }

  /** Only a stream between two Node processes has receipts. */
  getsReceiptsFrom(peer: NodeId): boolean {
    const address = this.#gate.addressOf(peer);
    return Boolean(address && this.#parts.options.host.transport.getsReceipts?.(address));
  }

  readonly pipelinesTo = (peer: NodeId): boolean =>
    Number.isFinite(this.links.get(peer)?.window.pacedUntil("entries"));

  get majorityPacedUntil(): number | null {
    const { raft, id: self } = this.#parts;
    const { configuration } = raft;
    if (configuration === null) return null;
    // The times are negated, because `quorumValue` finds the highest value of a majority and the earliest time is needed.
    // This node never waits, and a peer without a link has no known time.
    const earliness = (id: NodeId) =>
      id === self
        ? Number.POSITIVE_INFINITY
        : -(this.links.get(id)?.window.pacedUntil("entries") ?? Number.POSITIVE_INFINITY);
    const until = -quorumValue(configuration, earliness, Number.NEGATIVE_INFINITY);
    return Number.isFinite(until) ? until : null;
  }

  flush(now: number): void {
    if (this.#closed) return;
    for (const [peer, link] of this.links) {
      if (!link.hasQueued) continue;
      if (link.rpcAt("entries") <= now) link.trimEntries(this.#unacknowledged);
      for (const queue of queues)
        if (this.#rpcAt(peer, link, queue) <= now) this.#startRpc(peer, link, queue, now);
    }
  }

  readonly #unacknowledged = (message: NodeMessage): NodeMessage | null =>
    unacknowledged(this.#parts, this.#gate, message);

  /** Like `PeerLink.rpcAt`, but also respects the limit of RPCs in flight to the peer's address. */
  #rpcAt(peer: NodeId, link: PeerLink, queue: SendQueue): number {
    const at = link.rpcAt(queue);
    return at === Number.POSITIVE_INFINITY || this.#hasRoom(peer, queue) ? at : Number.POSITIVE_INFINITY;
  }

  /**
   * Whether this send queue is below its limit of RPCs in flight to the peer's address. A member and its replacement
   * may have the same address, and then share the limit.
   */
  #hasRoom(peer: NodeId, queue: SendQueue): boolean {
    const inFlight = this.#parts.inFlight[queue];
    if (inFlight.length < MAX_PIPELINED_RPCS) return true;
    const address = this.#gate.addressOf(peer);
    return inFlight.filter((one) => one === address).length < MAX_PIPELINED_RPCS;
  }

  #startRpc(peer: NodeId, link: PeerLink, queue: SendQueue, startedAt: number): void {
    const { clock, options, turns } = this.#parts;
    const gate = this.#gate;
    const messages = link.take(queue);
    const fail = (how: Pick<RpcFailed, "neverArrived" | "timedOutAfterMs" | "isSameLoss">) =>
      turns.enqueue({ type: "rpc-failed", peer, messages, hasPayload: hasPayload(messages), ...how });
    const address = gate.addressOf(peer);
    if (address === null) {
      link.recordEnd(messages);
      fail({ neverArrived: true });
      return;
    }
    // A quarantined node still sends the RPC, but without the messages, so that the peer learns of the quarantine.
    const { isQuarantined } = gate;
    const rpc = { queue, startedAt, bytes: messages.reduce((sum, one) => sum + payloadBytes(one), 0) };
    const sent: SentRequest = { body: "" };
    const inFlight = this.#parts.inFlight[queue];
    inFlight.push(address);
    const end = (failed: Pick<RpcFailed, "neverArrived" | "timedOutAfterMs"> | null) => {
      const reached = failed === null;
      inFlight.splice(inFlight.indexOf(address), 1);
      const isSameLoss = !reached && link.window.hasFailed(queue);
      link.recordEnd(messages);
      this.#observer.recordOutcome({ peer, queue, messages, request: sent.body, startedAt, reached });
      link.window.end(rpc, reached, clock.now());
      if (!isSameLoss) gate.recordOutcome(peer, reached);
      if (reached) turns.schedule();
      else fail({ ...failed, isSameLoss });
    };
    const timeoutMs = this.rpcTimeoutMs * (queue === "entries" ? 2 : 1);
    const storeId = gate.storeIdOf(peer);
    this.exchange(address, timeoutMs, {
      peer,
      storeId,
      messages: isQuarantined ? [] : messages,
      queue,
      sent,
    }).then(
      (taken) => end(taken ? null : { neverArrived: isQuarantined }),
      (error: unknown) => {
        const isTimeout = error instanceof TransportError && error.failure === "timeout";
        const timedOutAfterMs = isTimeout ? clock.now() - startedAt : 0;
        end({ neverArrived: isQuarantined || wasNeverSent(error), timedOutAfterMs });
      },
    );
    link.window.begin(rpc, options.host.transport.pipelines?.(address, queue) ?? false);
  }

  /** Sends one RPC. Resolves with whether the reply was accepted, and rejects if there was no reply. */
  exchange(
    address: string,
    timeoutMs: number,
    { peer, storeId = null, messages = [], queue, sent, asksFor }: ExchangeOptions = {},
  ): Promise<boolean> {
    const known = this.#headTo(address, storeId);
    const head = asksFor === undefined ? known : { ...known, asksFor };
    const judge = this.#gate.expectReply(head, peer ?? null, messages.length > 0);
    return this.#rpcs
      .post(head, messages, timeoutMs, queue, sent)
      .then((end) => !this.#closed && this.#takeReply(address, end, judge(end), messages));
  }

  /** Sends a member an RPC of at least `bytes`, without messages. Resolves with whether that member itself responded. */
  async askPadded(id: NodeId, bytes: number): Promise<boolean> {
    const address = this.#gate.addressOf(id);
    if (address === null) return false;
    const bare = { ...this.#headTo(address, this.#gate.storeIdOf(id)), padding: "" };
    const isPacked = this.#parts.options.host.transport.carriesBytes?.(address) === true;
    const head = { ...bare, padding: "x".repeat(Math.max(0, bytes - encode(bare, [], isPacked).length)) };
    const judge = this.#gate.expectReply(head, id, false);
    return await this.#rpcs
      .post(head, [], 2 * this.rpcTimeoutMs)
      .then((end) => !this.#closed && this.#takeReply(address, end, judge(end), []))
      .catch(() => false);
  }

  #headTo(address: string, toStoreId: string | null): RequestHead {
    const introduction = this.#gate.introduction();
    const notes = this.#observer.notesFor(address);
    const nested = this.#depthTo(address);
    const known = this.#heads.get(address);
    if (
      known?.of === introduction &&
      known.head.toStoreId === (toStoreId ?? undefined) &&
      known.head.depth === nested?.depth &&
      known.head.writeProblem === notes.writeProblem &&
      known.head.callProblem === notes.callProblem
    )
      return known.head;
    const head = {
      ...introduction,
      to: address,
      ...(toStoreId !== null && { toStoreId }),
      ...notes,
      ...nested,
    };
    this.#heads.set(address, { of: introduction, head });
    return head;
  }

  #depthTo(address: string): { readonly depth: number } | undefined {
    const { host, isDurableObject } = this.#parts.options;
    return host.callDepth && isDurableObject?.(address) ? { depth: host.callDepth.next } : undefined;
  }

  /** Processes the reply to an RPC that carried the messages `sent`. Returns whether the reply was accepted. */
  #takeReply(address: string, end: RpcEnd, verdict: ReplyVerdict, sent: readonly NodeMessage[]): boolean {
    if (end.type === "exchange" && verdict === "deliver") {
      this.#observer.recordResponse(end.response);
      for (const message of end.response.messages) this.#parts.turns.enqueue(message);
      return true;
    }
    // An error does not show which node has sent it. An overloaded node is spared the new connections.
    if (end.type === "exchange" || end.reply.status !== 429) this.#hangUp(address);
    // A discovery request has succeeded even if no member answered it.
    return verdict === "no-peer" && sent.length === 0;
  }

  /**
   * Gives up the connections to an address at which the wrong node may have answered. When nodes exchange their IP
   * addresses, a name soon leads to the right node again, but an open connection never does.
   */
  #hangUp(address: string): void {
    this.#parts.options.host.transport.closeIdle?.(address);
  }

  /** Checks that the node with `storeId` responds at `address` (see `AddressProbe`). */
  async probe(address: string, storeId: string): Promise<string | null> {
    const head = { ...this.#gate.introduction(), to: address, ...this.#depthTo(address) };
    const problem = await probe(this.#parts, head, storeId);
    if (problem !== null) this.#hangUp(address);
    return problem;
  }

  get rpcAt(): number {
    let at = Number.POSITIVE_INFINITY;
    for (const [peer, link] of this.links) {
      if (!link.hasQueued) continue;
      for (const queue of queues) {
        const rpcAt = this.#rpcAt(peer, link, queue);
        if (Number.isFinite(rpcAt)) at = Math.min(at, rpcAt);
      }
    }
    return at;
  }

  /**
   * Drops the empty send queues of non-members. Every sender id gets its own queues, and a sender that knows the cluster id
   * can make up any number of ids. Without this cleanup, memory would grow without limit.
   */
  dropIdleLinks(): void {
    for (const [peer, link] of this.links) {
      if (link.isEmpty && !this.#gate.isMember(peer)) this.links.delete(peer);
    }
  }

  dropCaches(): void {
    this.#rpcs.dropCaches();
  }

  get isClosed(): boolean {
    return this.#closed;
  }

  close(): void {
    this.#closed = true;
    this.#rpcs.close();
  }
}

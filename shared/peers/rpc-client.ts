import type { CommitWatch } from "../health/peers/commit-watch.ts";
import { ForwardWatch } from "../health/peers/forward-watch.ts";
import { LeaderReach } from "../health/peers/leader-reach.ts";
import type { PeerHealth } from "../health/peers/peer-health.ts";
import { ReplicationWatch } from "../health/peers/replication-watch.ts";
import { Dialing } from "../membership/discovery/dialing.ts";
import type { PeerAdmission } from "../membership/discovery/peer-admission.ts";
import type { PeerDirectory } from "../membership/discovery/peer-directory.ts";
import { unreadableRefusal } from "../membership/identity/peer-refusals.ts";
import type { RollbackDetector } from "../membership/identity/rollback-detector.ts";
import { quorumValue } from "../raft/quorum.ts";
import type { NodeId } from "../raft/types.ts";
import type { NodeMessage } from "../replica/messages.ts";
import type { RpcFailed, Uses } from "../replica/node-context.ts";
import type { SendQueue } from "../replica/ports.ts";
import { MAX_PIPELINED_RPCS, TransportError, wasNeverSent } from "../replica/ports.ts";
import { PeerLink, payloadBytes } from "./peer-link.ts";
import type { RpcContext, RpcEnd, SentRequest } from "./peer-rpcs.ts";
import { encode, PeerRpcs } from "./peer-rpcs.ts";
import { probe } from "./probe.ts";
import { byteLength } from "./rpc-parts.ts";
import type { Introduction, RequestHead } from "./wire/exchange.ts";

type RpcClientContext = Uses<"raft" | "maxElectionTimeoutMs" | "enqueue" | "schedule"> & RpcContext;

/** The addresses of the RPCs in flight, one item for each RPC. */
export type RpcsInFlight = Readonly<Record<SendQueue, string[]>>;

interface RpcClientParts {
  readonly inFlight: RpcsInFlight;
  readonly directory: PeerDirectory;
  readonly admission: PeerAdmission;
  readonly health: PeerHealth;
  readonly commits: CommitWatch;
  readonly rollbackDetector: Pick<RollbackDetector, "problem">;
}

interface ExchangeOptions {
  readonly queue?: SendQueue;
  readonly sent?: SentRequest;
  /** An incarnation that has sent an RPC in the peer's name, which the peer must confirm or deny. */
  readonly asksFor?: string | undefined;
}

const queues: readonly SendQueue[] = ["control", "entries"];

/** Queues this node's messages by peer, sends them in batched RPCs (exchanges), and passes the responses to the loop. */
export class RpcClient {
  readonly leaderReach: LeaderReach;
  readonly forwards: ForwardWatch;
  readonly replication: ReplicationWatch;
  readonly dialing: Dialing;
  /**
   * The outgoing queues for each peer. `RpcServer` registers its pending replies here, so that a response message can be
   * sent in the reply to the peer's RPC.
   */
  readonly links = new Map<NodeId, PeerLink>();
  /** The timeout of an RPC with control messages. RPCs from the entries queue get twice as long. */
  readonly rpcTimeoutMs: number;
  readonly #context: RpcClientContext;
  readonly #directory: PeerDirectory;
  readonly #admission: PeerAdmission;
  readonly #rpcs: PeerRpcs;
  readonly #commits: CommitWatch;
  readonly #rollbackDetector: RpcClientParts["rollbackDetector"];
  readonly #unacknowledged: (message: NodeMessage) => NodeMessage | null;
  /** The cached header of outgoing RPCs, by address. It holds this node's introduction, which rarely changes. */
  readonly #heads = new Map<string, { readonly of: Introduction; readonly head: RequestHead }>();
  readonly #inFlight: RpcsInFlight;
  #closed = false;

  constructor(
    context: RpcClientContext,
    { directory, admission, health, commits, rollbackDetector, inFlight }: RpcClientParts,
    unacknowledged: (message: NodeMessage) => NodeMessage | null,
  ) {
    this.#context = context;
    this.#directory = directory;
    this.#admission = admission;
    this.#rpcs = new PeerRpcs(context, health);
    this.#commits = commits;
    this.#inFlight = inFlight;
    this.#rollbackDetector = rollbackDetector;
    this.#unacknowledged = unacknowledged;
    this.rpcTimeoutMs = context.options.timings.electionTimeoutMinMs;
    this.leaderReach = new LeaderReach(context, directory.known, health, (peer) =>
      this.ask(peer, 2 * this.rpcTimeoutMs),
    );
    this.forwards = new ForwardWatch(context, commits, (leader, bytes) => this.#askPadded(leader, bytes));
    this.replication = new ReplicationWatch(context);
    this.dialing = new Dialing(context, directory.discovery, (address) =>
      this.#exchange(address, [], this.rpcTimeoutMs, null, null),
    );
  }

  post(message: NodeMessage, afterWrite: boolean): void {
    this.linkTo(message.to).add(message, afterWrite);
  }

  linkTo(peer: NodeId): PeerLink {
    let link = this.links.get(peer);
    if (!link) {
      link = new PeerLink();
      this.links.set(peer, link);
    }
    return link;
  }

  /** See `PeerLink.forwardsAt`. */
  forwardsAt(peer: NodeId): number {
    if (!this.#hasRoom(peer, "control")) return Number.POSITIVE_INFINITY;
    return this.links.get(peer)?.forwardsAt ?? Number.NEGATIVE_INFINITY;
  }

  /** Whether the `Forward` message with this RPC id is queued or in flight. */
  readonly isForwarding = (rpcId: number): boolean =>
    this.links.values().some((link) => link.isForwarding(rpcId));

  /** Whether an RPC with entries to `peer` is in flight. */
  isSendingTo(peer: NodeId): boolean {
    return this.links.get(peer)?.window.hasRpcs("entries") ?? false;
  }

  /** See `Transport.getsReceipts`. Only a stream between two Node processes has receipts. */
  getsReceiptsFrom(peer: NodeId): boolean {
    const address = this.#directory.known.addressOf(peer);
    return Boolean(address && this.#context.options.host.transport.getsReceipts?.(address));
  }

  /** Whether entries are sent to `peer` while earlier entries are still in flight. */
  readonly pipelinesTo = (peer: NodeId): boolean =>
    Number.isFinite(this.links.get(peer)?.window.pacedUntil("entries"));

  /**
   * Pipelined RPCs to a distant peer are spaced out in time. Returns the earliest time at which that spacing lets entries go
   * to a majority, or null if the majority does not depend on such a peer.
   */
  get majorityPacedUntil(): number | null {
    const { raft, id: self } = this.#context;
    const { configuration } = raft;
    if (configuration === null) return null;
    const never = Number.NEGATIVE_INFINITY;
    // The times are negated, because `quorumValue` finds the highest value of a majority and the earliest time is needed.
    const earliness = (id: NodeId) =>
      id === self ? -never : -(this.links.get(id)?.window.pacedUntil("entries") ?? -never);
    const until = -quorumValue(configuration, earliness, never);
    return Number.isFinite(until) ? until : null;
  }

  /** Starts an RPC for every send queue that has messages and is allowed to send now. */
  flush(now: number): void {
    if (this.#closed) return;
    this.leaderReach.poll(now);
    if (this.forwards.streak !== null) this.forwards.poll(now);
    for (const [peer, link] of this.links) {
      if (!link.hasQueued) continue;
      if (link.rpcAt("entries") <= now) link.trimEntries(this.#unacknowledged);
      for (const queue of queues)
        if (this.#rpcAt(peer, link, queue) <= now) this.#startRpc(peer, link, queue, now);
    }
  }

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
    const inFlight = this.#inFlight[queue];
    if (inFlight.length < MAX_PIPELINED_RPCS) return true;
    const address = this.#directory.known.addressOf(peer);
    return inFlight.filter((one) => one === address).length < MAX_PIPELINED_RPCS;
  }

  #startRpc(peer: NodeId, link: PeerLink, queue: SendQueue, startedAt: number): void {
    const messages = link.take(queue);
    const address = this.#directory.known.addressOf(peer);
    if (address === null) {
      link.recordEnd(messages);
      this.#context.enqueue({ type: "rpc-failed", peer, messages, neverArrived: true });
      return;
    }
    // A quarantined node has lost data, so its votes and acknowledgements would be wrong. It still sends the RPC, but
    // without the messages, so that the peer learns of the quarantine.
    const isQuarantined = this.#rollbackDetector.problem !== null;
    const rpc = { queue, startedAt, bytes: messages.reduce((sum, one) => sum + payloadBytes(one), 0) };
    const sent: SentRequest = { body: "" };
    const inFlight = this.#inFlight[queue];
    inFlight.push(address);
    const end = (failed: Pick<RpcFailed, "neverArrived" | "timedOutAfterMs"> | null) => {
      inFlight.splice(inFlight.indexOf(address), 1);
      const isSameLoss = failed !== null && link.window.hasFailed(queue);
      link.recordEnd(messages);
      if (failed === null && queue === "entries") this.replication.recordDelivery(peer);
      this.leaderReach.recordRpc(peer, failed === null);
      if (failed === null) {
        if (this.forwards.streak !== null) this.forwards.recordSuccess(peer, byteLength(sent.body));
      } else if (messages.some(({ type }) => type === "Forward"))
        this.forwards.recordFailure(peer, byteLength(sent.body), startedAt);
      link.window.end(rpc, failed === null, this.#context.clock.now());
      if (!isSameLoss) this.#directory.known.moved.recordOutcome(peer, failed === null);
      if (failed) this.#context.enqueue({ type: "rpc-failed", peer, messages, ...failed, isSameLoss });
      else this.#context.schedule();
    };
    const timeoutMs = this.rpcTimeoutMs * (queue === "entries" ? 2 : 1);
    const storeId = this.#directory.known.storeIdOf(peer);
    this.#exchange(address, isQuarantined ? [] : messages, timeoutMs, storeId, peer, { queue, sent }).then(
      (taken) => end(taken ? null : { neverArrived: isQuarantined }),
      (error: unknown) => {
        const isTimeout = error instanceof TransportError && error.failure === "timeout";
        const timedOutAfterMs = isTimeout ? this.#context.clock.now() - startedAt : 0;
        end({ neverArrived: isQuarantined || wasNeverSent(error), timedOutAfterMs });
      },
    );
    link.window.begin(rpc, this.#context.options.host.transport.pipelines?.(address, queue) ?? false);
  }

  /** Sends an empty RPC to a member. Resolves with whether that member itself responded. For `asksFor`, see `ExchangeOptions`. */
  async ask(
    id: NodeId,
    timeoutMs: number,
    storeId = this.#directory.known.storeIdOf(id),
    asksFor?: string,
  ): Promise<boolean> {
    const { known } = this.#directory;
    const address = known.addressOf(id);
    if (address === null) return false;
    const askAt = (to: string) =>
      this.#exchange(to, [], timeoutMs, storeId, id, { asksFor }).catch(() => false);
    const stored = asksFor === undefined ? null : known.untriedStoredAddressOf(id);
    const atStored = stored === null ? null : askAt(stored);
    const reached = await askAt(address);
    // Failures make this node switch to the address that the sender has announced, and the sender may be a clone. So before
    // recording this failure, wait for the response from the member's stored address. If the real member is there, it
    // reports the clone first.
    if (!reached && atStored !== null) await atStored;
    known.moved.recordOutcome(id, reached);
    return reached;
  }

  /** Like `ask`, with a request of at least `bytes`. Its failure does not suggest that the member has moved. */
  async #askPadded(id: NodeId, bytes: number): Promise<boolean> {
    const { known, discovery } = this.#directory;
    const address = known.addressOf(id);
    if (address === null) return false;
    const { discoveries } = discovery;
    const bare = { ...this.#headTo(address, known.storeIdOf(id)), padding: "" };
    const isPacked = this.#context.options.host.transport.carriesBytes?.(address) === true;
    const head = { ...bare, padding: "x".repeat(Math.max(0, bytes - encode(bare, [], isPacked).length)) };
    return await this.#rpcs
      .post(head, [], 2 * this.rpcTimeoutMs)
      .then((end) => this.#takeReply(head, end, id, [], discoveries))
      .catch(() => false);
  }

  /** Sends one RPC. Resolves with whether the reply was accepted, and rejects if there was no reply. */
  #exchange(
    address: string,
    messages: readonly NodeMessage[],
    timeoutMs: number,
    toStoreId: string | null,
    peer: NodeId | null,
    { queue, sent, asksFor }: ExchangeOptions = {},
  ): Promise<boolean> {
    const { discoveries } = this.#directory.discovery;
    const known = this.#headTo(address, toStoreId);
    const head = asksFor === undefined ? known : { ...known, asksFor };
    return this.#rpcs
      .post(head, messages, timeoutMs, queue, sent)
      .then((end) => this.#takeReply(head, end, peer, messages, discoveries));
  }

  #headTo(address: string, toStoreId: string | null): RequestHead {
    const introduction = this.#directory.introduction();
    const notes = this.#commits.notesFor(address);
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
    const { host, isDurableObject } = this.#context.options;
    return host.callDepth && isDurableObject?.(address) ? { depth: host.callDepth.next } : undefined;
  }

  /** Processes the reply to an RPC that carried the messages `sent`. Returns whether the reply was accepted. */
  #takeReply(
    rpc: RequestHead,
    end: RpcEnd,
    peer: NodeId | null,
    sent: readonly NodeMessage[],
    discoveries: number,
  ): boolean {
    if (this.#closed) return false;
    if (end.type === "exchange") {
      const verdict = this.#admission.admitResponse(rpc, end.response, peer);
      if (verdict !== "deliver") {
        this.#hangUp(rpc.to);
        return verdict === "no-peer" && sent.length === 0;
      }
      const { id, cannotCall } = end.response;
      if (cannotCall === this.#context.id) this.#context.enqueue({ type: "cannot-call", peer: id });
      else this.replication.recordNoReport(id);
      for (const message of end.response.messages) this.#context.enqueue(message);
      return true;
    }
    const { status } = end.reply;
    // An error does not show which node has sent it. An overloaded node is spared the new connections.
    if (status !== 429) this.#hangUp(rpc.to);
    // Treat some errors as a missing response, because they do not mean that the peer rejects this node. A 5xx or 429 comes
    // from a stopping or overloaded node, or from a proxy. And if the RPC carried messages or padding, any error but an
    // explicit refusal may be about that content.
    const hasContent = sent.length > 0 || rpc.padding !== undefined;
    if (status >= 500 || status === 429 || (hasContent && end.type !== "refusal"))
      this.#directory.discovery.recordNoAnswer(rpc.to, discoveries);
    else if (end.type === "unreadable")
      this.#admission.recordRefusal(peer, rpc.to, unreadableRefusal(rpc.to, end.error));
    else this.#admission.recordRefusedBy(peer, rpc.to, end.reply);
    return false;
  }

  /**
   * Gives up the connections to an address at which the wrong node may have answered. When nodes exchange their IP
   * addresses, a name soon leads to the right node again, but an open connection never does.
   */
  #hangUp(address: string): void {
    this.#context.options.host.transport.closeIdle?.(address);
  }

  /** Checks that the node with `storeId` responds at `address` (see `AddressProbe`). */
  async probe(address: string, storeId: string): Promise<string | null> {
    const head = { ...this.#directory.introduction(), to: address, ...this.#depthTo(address) };
    const problem = await probe(this.#context, head, storeId);
    if (problem !== null) this.#hangUp(address);
    return problem;
  }

  /** See `Dialing.dial`. */
  dial(now: number): number {
    return this.#closed ? Number.POSITIVE_INFINITY : this.dialing.dial(now);
  }

  /** When the next pipelined RPC may begin. */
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
      if (link.isEmpty && !this.#directory.bootstrap.isMember(peer)) this.links.delete(peer);
    }
  }

  dropCaches(): void {
    this.#rpcs.dropCaches();
  }

  get isClosed(): boolean {
    return this.#closed;
  }

  /** Stops sending RPCs, and ignores later replies. */
  close(): void {
    this.#closed = true;
    this.#rpcs.close();
  }
}

import type { NodeId } from "../../shared/raft/types.ts";
import type { ExchangeBody, TransportReply } from "../../shared/replica/ports.ts";
import type { Counts } from "../counts.ts";
import type { Random } from "../random.ts";
import type { Scheduler } from "./scheduler.ts";

/** A machine as the network sees it. */
export interface Endpoint {
  readonly id: NodeId;
  /** `closed`: the machine refuses connections. `silent`: it does not answer at all. */
  readonly port: "open" | "closed" | "silent";
  /** A request arrives. `reply` may be called late, or never. */
  receive(body: ExchangeBody, reply: (reply: TransportReply) => void, from: string): void;
  /** The connections with the process of `peer` have closed. */
  connectionClosed(peer: NodeId): void;
}

/** The callbacks for an RPC's outcome. At most one is called, and none if no response arrives. */
interface RpcCallbacks {
  replied(reply: TransportReply): void;
  /** `refused` means that the RPC did not arrive, and never will. */
  failed(failure: "refused" | "broken"): void;
}

/**
 * Calls `arrive` once all earlier RPCs on the same connection have arrived. If an earlier RPC is lost, `arrive` is never
 * called.
 */
type InOrder = (arrive: () => void) => void;

/** Rates are probabilities per message, delays are in milliseconds. */
export interface NetworkProfile {
  readonly minDelayMs: number;
  readonly maxDelayMs: number;
  readonly lossRate: number;
  readonly duplicateRate: number;
  /** The probability that a message gets a long delay of up to `longDelayMs`, so that later messages overtake it. */
  readonly longDelayRate: number;
  readonly longDelayMs: number;
}

/** Whether messages between two machines are dropped. */
export type Cut = (from: NodeId, to: NodeId) => boolean;

/** Mean times after which a proxy repeats a request: soon after the original, or much later. */
const meanRetryMs = [10, 200];
/** How long a proxy retries a request whose connection breaks. */
const maxRetryMs = 1000;

interface SimulatedRpc {
  readonly from: Endpoint;
  readonly to: Endpoint;
  readonly address: string;
  readonly body: ExchangeBody;
  readonly sentAt: number;
  readonly end: RpcCallbacks;
  readonly inOrder: InOrder;
  /**
   * Whether the request was sent twice. If so, a refused connection is reported as "broken": "refused" would promise that
   * the request never arrives, but the other copy still may.
   */
  readonly duplicated: boolean;
  arrived: boolean;
  /** How often the RPC was retried after its connection broke. */
  breaks: number;
}

/** Carries requests and replies between machines. Each may be delayed, lost or repeated. */
export class SimulatedNetwork {
  readonly #scheduler: Scheduler;
  readonly #random: Random;
  readonly #counts: Counts;
  readonly #endpoints = new Map<string, Endpoint>();
  /** Addresses without a machine. */
  readonly #vacant = new Map<string, "closed" | "silent">();
  /** The vacant addresses that do not even deliver the requests in flight. See `move`. */
  readonly #formerAliases = new Set<string>();
  /** The RPCs in flight. */
  readonly #rpcs = new Set<SimulatedRpc>();
  /** For each pair of sender and receiver, the latest send time among the delivered messages. Used to count reorderings. */
  readonly #newest = new Map<string, number>();
  readonly #rejects = new Set<Cut>();
  profile: NetworkProfile;
  readonly cuts = new Set<Cut>();
  /** The extra latency in milliseconds of each distant machine, added to every message from or to it. */
  readonly distances = new Map<string, number>();
  /** The size of the largest message that a link carries. Larger ones vanish, as with a wrong MTU. */
  maxBytes: ((from: NodeId, to: NodeId) => number) | null = null;
  /** The links that drop requests but carry replies, as with a firewall in front of the receiver's port. */
  dropsRequests: Cut | null = null;
  /** The speed at which each request travels. Its timeout does not run meanwhile. */
  bytesPerMs = Number.POSITIVE_INFINITY;
  /** See `Transport.getsReceipts`. */
  sendsReceipts = false;
  /** A proxy retries requests whose connection breaks, without the caller's knowledge. */
  repeatsBroken = false;
  /** If true, no RPC is duplicated, regardless of the profile. */
  deliversOnce = false;
  /** Called with the machine that a request has reached. */
  onRequest: ((to: NodeId) => void) | null = null;
  /** Called when a machine forwards commands while an earlier RPC on its stream is in flight. */
  onPipelinedCommands: ((from: NodeId) => void) | null = null;

  constructor(scheduler: Scheduler, random: Random, counts: Counts, profile: NetworkProfile) {
    this.#scheduler = scheduler;
    this.#random = random;
    this.#counts = counts;
    this.profile = profile;
  }

  /** `addresses`: all URLs of the machine. */
  add(endpoint: Endpoint, addresses: readonly string[]): void {
    for (const address of addresses) this.#endpoints.set(address, endpoint);
  }

  /** Moves all addresses of `endpoint` to the machine `by`. */
  replace(endpoint: Endpoint, by: Endpoint): void {
    for (const [address, at] of this.#endpoints) if (at === endpoint) this.#endpoints.set(address, by);
  }

  /** Removes the machine from an address. RPCs to the address are then refused or get no response. */
  vacate(address: string, port: "closed" | "silent"): void {
    this.#endpoints.delete(address);
    this.#vacant.set(address, port);
  }

  /**
   * Replaces all addresses of `endpoint` with `to`. Requests in flight to its own address `from` still arrive, as on a host
   * that briefly has both. Those to an alias do not: an alias that follows the move and then fails is a retired proxy, which
   * only the operator can replace (docs/operating/members.md#member-addresses).
   */
  move(endpoint: Endpoint, from: string, to: string, port: "closed" | "silent"): void {
    for (const [address, at] of this.#endpoints) {
      if (at !== endpoint) continue;
      this.vacate(address, port);
      if (address !== from) this.#formerAliases.add(address);
    }
    this.add(endpoint, [to]);
  }

  at(address: string): Endpoint | undefined {
    return this.#endpoints.get(address);
  }

  isCut(from: NodeId, to: NodeId): boolean {
    if (from === to) return false;
    for (const cut of this.cuts) if (cut(from, to)) return true;
    return false;
  }

  /** Breaks the RPCs over these links, and refuses new RPCs until the returned function is called. */
  reject(links: Cut): () => void {
    this.#rejects.add(links);
    for (const rpc of [...this.#rpcs]) if (links(rpc.from.id, rpc.to.id)) this.#fail(rpc, "broken");
    return () => this.#rejects.delete(links);
  }

  post(
    from: Endpoint,
    address: string,
    body: ExchangeBody,
    end: RpcCallbacks,
    inOrder: InOrder = (arrive) => arrive(),
  ): void {
    const to = this.#endpoints.get(address);
    if (to === undefined) {
      const port = this.#vacant.get(address);
      if (port === undefined) throw new Error(`${from.id} calls ${address}, which is no machine's address`);
      if (port === "closed") this.#scheduler.after(2 * this.#delay(from, from), () => end.failed("refused"));
      return;
    }
    if ([...this.#rejects].some((links) => links(from.id, to.id))) {
      this.#scheduler.after(this.#delay(from, from), () => end.failed("refused"));
      return;
    }
    const duplicated = !this.deliversOnce && this.#draws(from, to, this.profile.duplicateRate);
    const rpc: SimulatedRpc = {
      from,
      to,
      address,
      body,
      sentAt: this.#scheduler.now,
      end,
      inOrder,
      duplicated,
      arrived: false,
      breaks: 0,
    };
    this.#rpcs.add(rpc);
    if (duplicated) {
      this.#counts.add("duplicates");
      this.#repeat(rpc);
    }
    this.#request(rpc);
  }

  #repeat(rpc: SimulatedRpc): void {
    const afterMs = this.#random.exponential(this.#random.pick(meanRetryMs));
    this.#scheduler.after(afterMs, () => this.#request(rpc));
  }

  /** A process has ended: its machine closes the connections. */
  processEnded(endpoint: Endpoint): void {
    for (const rpc of [...this.#rpcs]) {
      if (rpc.to === endpoint && rpc.arrived) this.#break(rpc);
      if (rpc.from === endpoint) this.#rpcs.delete(rpc);
    }
    for (const other of new Set(this.#endpoints.values())) {
      if (other === endpoint || this.isCut(endpoint.id, other.id)) continue;
      this.#scheduler.after(this.#delay(endpoint, other), () => other.connectionClosed(endpoint.id));
    }
  }

  /** Fails or retries an RPC whose receiver exited before the reply arrived. */
  #break(rpc: SimulatedRpc): void {
    if (!this.repeatsBroken || this.#scheduler.now > rpc.sentAt + maxRetryMs) {
      this.#fail(rpc, "broken");
      return;
    }
    this.#counts.add("repeated after a break");
    rpc.breaks++;
    this.#repeat(rpc);
  }

  /** Simulates one attempt to reconnect to the machine `to`. Calls `refused` if that machine's port is closed. */
  probe(from: Endpoint, to: NodeId, refused: () => void): void {
    const target = [...this.#endpoints.values()].find(({ id }) => id === to);
    if (target === undefined || this.isCut(from.id, to)) return;
    this.#scheduler.after(this.#delay(from, target), () => {
      if (target.port !== "closed" || this.isCut(to, from.id)) return;
      this.#scheduler.after(this.#delay(target, from), refused);
    });
  }

  #request(rpc: SimulatedRpc): void {
    const { from, to } = rpc;
    if (this.dropsRequests?.(from.id, to.id)) return;
    if (this.#loses(rpc, from, to, "requests") || this.#isTooLarge(rpc.body, from, to)) return;
    this.#scheduler.after(this.#delay(from, to) + rpc.body.length / this.bytesPerMs, () => {
      if (!this.isCut(from.id, to.id) && to.port !== "silent") rpc.inOrder(() => this.#arrive(rpc));
    });
  }

  #arrive(rpc: SimulatedRpc): void {
    const { from, to, breaks } = rpc;
    const vacant = this.#formerAliases.has(rpc.address) ? this.#vacant.get(rpc.address) : undefined;
    if (vacant === "silent") return;
    if ((vacant ?? to.port) === "closed") {
      if (rpc.arrived) this.#break(rpc);
      else this.#fail(rpc, rpc.duplicated ? "broken" : "refused");
      return;
    }
    this.#noteArrival(rpc);
    rpc.arrived = true;
    this.onRequest?.(to.id);
    const reply = (made: TransportReply) => {
      if (rpc.breaks === breaks) this.#reply(rpc, made);
    };
    to.receive(rpc.body, reply, from.id);
  }

  #reply(rpc: SimulatedRpc, reply: TransportReply): void {
    const { from, to, breaks } = rpc;
    if (!this.#rpcs.has(rpc)) return;
    if (this.#loses(rpc, to, from, "replies") || this.#isTooLarge(reply.body, to, from)) return;
    this.#scheduler.after(this.#delay(to, from), () => {
      // A reply that is in flight when its connection breaks is lost.
      if (this.isCut(to.id, from.id) || rpc.breaks > breaks) return;
      if (this.#rpcs.delete(rpc)) rpc.end.replied(reply);
    });
  }

  #fail(rpc: SimulatedRpc, failure: "refused" | "broken"): void {
    const { from, to } = rpc;
    if (this.isCut(to.id, from.id)) return;
    this.#scheduler.after(this.#delay(to, from), () => {
      if (this.#rpcs.delete(rpc)) rpc.end.failed(failure);
    });
  }

  #noteArrival({ from, to, sentAt }: SimulatedRpc): void {
    const way = `${from.id} ${to.id}`;
    const newest = this.#newest.get(way) ?? 0;
    if (sentAt < newest) this.#counts.add("reordered");
    this.#newest.set(way, Math.max(newest, sentAt));
  }

  #loses(rpc: SimulatedRpc, from: Endpoint, to: Endpoint, what: "requests" | "replies"): boolean {
    if (!this.isCut(from.id, to.id) && !this.#draws(from, to, this.profile.lossRate)) return false;
    this.#counts.add(`lost ${what}`);
    if (this.#random.chance(0.2)) this.#fail(rpc, "broken");
    return true;
  }

  #isTooLarge(body: ExchangeBody, from: Endpoint, to: Endpoint): boolean {
    return this.maxBytes !== null && body.length > this.maxBytes(from.id, to.id);
  }

  #draws(from: Endpoint, to: Endpoint, rate: number): boolean {
    return from !== to && rate > 0 && this.#random.chance(rate);
  }

  #delay(from: Endpoint, to: Endpoint): number {
    const { minDelayMs, maxDelayMs, longDelayRate, longDelayMs } = this.profile;
    if (this.#draws(from, to, longDelayRate)) return this.#random.between(maxDelayMs, longDelayMs);
    const { distances } = this;
    const farMs = from === to ? 0 : Math.max(distances.get(from.id) ?? 0, distances.get(to.id) ?? 0);
    return farMs + this.#random.between(minDelayMs, maxDelayMs);
  }
}

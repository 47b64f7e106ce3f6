import type { Exchange } from "../exchange.ts";
import { messageText } from "../exchange.ts";
import type { HttpMessage } from "./http-reader.ts";
import type { RpcReply, RpcRequest } from "./rpc.ts";
import { readReply, readRpc } from "./rpc.ts";

export interface PeerRpc {
  readonly from: string;
  readonly to: string;
  readonly atMs: number;
  readonly request: RpcRequest;
}

export interface EndedRpc extends PeerRpc {
  readonly endMs: number;
  /** null if the connection closed without a response. */
  readonly reply: RpcReply | null;
  /** The HTTP status of the reply. */
  readonly status: number | null;
  readonly exchange: Exchange;
}

export interface RpcListener {
  began(rpc: PeerRpc): void;
  ended(rpc: EndedRpc): void;
}

const MAX_RPCS = 20_000;

/** Records the RPCs that pass through the lab's proxies. */
export class Traffic {
  /** Some node has connected to a peer, by any protocol. */
  isAny = false;
  /** The finished RPCs, in order of completion. */
  readonly rpcs: EndedRpc[] = [];
  readonly #now: () => number;
  readonly #listener: RpcListener;
  readonly #answeredMs = new Map<string, number>();
  readonly #starts: { readonly id: string; readonly atMs: number }[] = [];

  constructor(now: () => number, listener: RpcListener) {
    this.#now = now;
    this.#listener = listener;
  }

  /** Records a request, and returns a callback for its response. */
  record(from: string, to: string, message: HttpMessage): (reply: HttpMessage | null) => void {
    const rpc = { from, to, atMs: this.#now(), request: readRpc(message) };
    this.#listener.began(rpc);
    return (reply) => {
      const status = reply && Number(reply.line.split(" ")[1]);
      const exchange = {
        atMs: rpc.atMs,
        from,
        to,
        request: messageText(rpc.request.route, message.body),
        reply: reply ? messageText(`HTTP ${status}`, reply.body) : "the connection closed without a reply",
      };
      const ended = {
        ...rpc,
        endMs: this.#now(),
        reply: reply && readReply(reply, rpc.request.type),
        status,
        exchange,
      };
      if (this.rpcs.push(ended) > MAX_RPCS) this.rpcs.splice(0, MAX_RPCS / 2);
      this.#listener.ended(ended);
    };
  }

  answered(from: string, to: string): void {
    this.#answeredMs.set(`${from} ${to}`, this.#now());
  }

  /** Returns when node `to` last sent bytes, in any protocol, on a connection that node `from` opened. */
  answeredAt(from: string, to: string): number {
    return this.#answeredMs.get(`${from} ${to}`) ?? -1;
  }

  started(id: string): void {
    this.#starts.push({ id, atMs: this.#now() });
  }

  /** Returns the time of the node's last start up to `untilMs`. */
  startedAt(id: string, untilMs = Number.POSITIVE_INFINITY): number {
    return this.#starts.findLast((start) => start.id === id && start.atMs <= untilMs)?.atMs ?? 0;
  }

  ofType(type: RpcRequest["type"]): EndedRpc[] {
    return this.rpcs.filter(({ request }) => request.type === type);
  }

  /** The votes that were granted. */
  get votes(): EndedRpc[] {
    return this.ofType("vote").filter(({ reply }) => reply?.isYes === true);
  }

  votesFor(id: string, term: number | null): EndedRpc[] {
    return this.votes.filter(({ from, request }) => from === id && request.term === term);
  }

  /** The newest two votes that one node gave to different candidates in one term. */
  doubleVote(): readonly [first: EndedRpc, second: EndedRpc] | undefined {
    const { votes } = this;
    for (const second of votes.toReversed()) {
      const first = votes.find(
        ({ to, request }) => to === second.to && request.term === second.request.term,
      )!;
      if (first.from !== second.from) return [first, second];
    }
    return undefined;
  }

  /** The AppendEntries that a node has got since its last start. */
  appendsTo(id: string): EndedRpc[] {
    const sinceMs = this.startedAt(id);
    return this.ofType("append").filter(({ to, atMs }) => to === id && atMs >= sinceMs);
  }
}

import type { Exchange } from "../exchange.ts";
import { messageText } from "../exchange.ts";
import type { HttpMessage } from "./http-reader.ts";
import type { Rpc, RpcReply } from "./rpc.ts";
import { readReply, readRpc } from "./rpc.ts";

export interface PeerCall {
  readonly from: string;
  readonly to: string;
  readonly atMs: number;
  readonly request: Rpc;
}

export interface EndedCall extends PeerCall {
  readonly endMs: number;
  /** null: the connection ended without one. */
  readonly reply: RpcReply | null;
  /** The HTTP status of the reply. */
  readonly status: number | null;
  readonly exchange: Exchange;
}

export interface CallListener {
  began(call: PeerCall): void;
  ended(call: EndedCall): void;
}

const MAX_CALLS = 20_000;

/** The calls that have passed the lab's links. */
export class Traffic {
  /** Some node has connected to a peer, by any protocol. */
  isAny = false;
  /** In the order of their ends. */
  readonly calls: EndedCall[] = [];
  readonly #now: () => number;
  readonly #listener: CallListener;
  readonly #answeredMs = new Map<string, number>();
  readonly #starts: { readonly id: string; readonly atMs: number }[] = [];

  constructor(now: () => number, listener: CallListener) {
    this.#now = now;
    this.#listener = listener;
  }

  /** Returns what is to be called with the reply. */
  record(from: string, to: string, message: HttpMessage): (reply: HttpMessage | null) => void {
    const call = { from, to, atMs: this.#now(), request: readRpc(message) };
    this.#listener.began(call);
    return (reply) => {
      const status = reply && Number(reply.line.split(" ")[1]);
      const exchange = {
        atMs: call.atMs,
        from,
        to,
        request: messageText(call.request.route, message.body),
        reply: reply ? messageText(`HTTP ${status}`, reply.body) : "the connection ended without a reply",
      };
      const ended = { ...call, endMs: this.#now(), reply: reply && readReply(reply), status, exchange };
      if (this.calls.push(ended) > MAX_CALLS) this.calls.splice(0, MAX_CALLS / 2);
      this.#listener.ended(ended);
    };
  }

  answered(from: string, to: string): void {
    this.#answeredMs.set(`${from} ${to}`, this.#now());
  }

  /** When `to` has last sent bytes on a connection of `from`, in any protocol. */
  answeredAt(from: string, to: string): number {
    return this.#answeredMs.get(`${from} ${to}`) ?? -1;
  }

  started(id: string): void {
    this.#starts.push({ id, atMs: this.#now() });
  }

  /** The node's last start, or its last one up to `untilMs`. */
  startedAt(id: string, untilMs = Number.POSITIVE_INFINITY): number {
    return this.#starts.findLast((start) => start.id === id && start.atMs <= untilMs)?.atMs ?? 0;
  }

  ofType(type: Rpc["type"]): EndedCall[] {
    return this.calls.filter(({ request }) => request.type === type);
  }

  /** The votes that were granted. */
  get votes(): EndedCall[] {
    return this.ofType("vote").filter(({ reply }) => reply?.isYes === true);
  }

  votesFor(id: string, term: number | null): EndedCall[] {
    return this.votes.filter(({ from, request }) => from === id && request.term === term);
  }

  /** The newest two votes that one node gave to different candidates in one term. */
  doubleVote(): readonly [first: EndedCall, second: EndedCall] | undefined {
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
  appendsTo(id: string): EndedCall[] {
    const sinceMs = this.startedAt(id);
    return this.ofType("append").filter(({ to, atMs }) => to === id && atMs >= sinceMs);
  }
}

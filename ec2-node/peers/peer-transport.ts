import type { SecureContext } from "node:tls";
import { getOrAdd } from "../../shared/get-or-add.ts";
import type { ExchangeBody, Lane, Transport, TransportReply } from "../../shared/node/ports.ts";
import { TransportError } from "../../shared/node/ports.ts";
import type { UpgradedSocket } from "./peer-stream.ts";
import { openStream, PeerStream } from "./peer-stream.ts";
import type { HttpTransportOptions, PeerEndpoint } from "./transport.ts";
import { classify, HttpTransport, noReply, parseTarget } from "./transport.ts";

/** A peer that speaks plain HTTP only is asked again for a stream after this time: it may have been replaced. */
const PLAIN_FOR_MS = 60_000;
/** A peer that did not answer may only have been busy, or stopped for a moment. */
const SILENT_FOR_MS = 5_000;

interface Peer {
  readonly target: PeerEndpoint;
  readonly idle: PeerStream[];
  /** A lane keeps its stream while it has calls in flight. */
  readonly busy: Map<Lane, PeerStream>;
  /** The number of its open streams. */
  streams: number;
  /** Calls go over plain HTTP until then, by `performance.now()`. */
  plainUntil: number;
}

/**
 * Calls peers over streams where they speak them (peer-stream.ts), and over plain HTTP where they do not: Durable
 * Objects, and nodes behind a proxy. Like HttpTransport it never repeats a call that may have arrived.
 */
export class PeerTransport implements Transport {
  readonly #plain: HttpTransport;
  readonly #secureContext: SecureContext | undefined;
  readonly #peers = new Map<string, Peer>();
  readonly #streams = new Set<PeerStream>();
  readonly #end = new AbortController();

  /** Throws as HttpTransport does. */
  constructor(options: HttpTransportOptions = {}) {
    this.#plain = new HttpTransport(options);
    this.#secureContext = options.secureContext;
  }

  /** Over a stream, whose protocol knows packed exchanges. A peer that has given one stream gives another. */
  carriesBytes(address: string): boolean {
    const peer = this.#peers.get(address);
    return (
      peer !== undefined &&
      (peer.idle.length > 0 || (peer.streams > 0 && performance.now() >= peer.plainUntil))
    );
  }

  pipelines(address: string, lane: Lane): boolean {
    return this.#peers.get(address)?.busy.get(lane)?.pipelines ?? false;
  }

  post(address: string, body: ExchangeBody, timeoutMs: number, lane?: Lane): Promise<TransportReply> {
    const peer = this.#peers.get(address);
    const stream = peer && takeStream(peer, lane);
    return stream === undefined ? this.#begin(address, body, timeoutMs) : stream.post(body, timeoutMs);
  }

  async #begin(address: string, body: ExchangeBody, timeoutMs: number): Promise<TransportReply> {
    const peer = getOrAdd(this.#peers, address, () => newPeer(address, this.#secureContext !== undefined));
    const startedAt = performance.now();
    if (startedAt < peer.plainUntil || this.#end.signal.aborted) {
      return await this.#plain.post(address, body, timeoutMs);
    }
    const { signal } = this.#end;
    const opened = await openStream(
      peer.target,
      this.#plain.credentials,
      timeoutMs,
      signal,
      this.#secureContext,
    ).catch((error) => {
      if (signal.aborted) throw new TransportError("broken", "the transport was closed");
      throw classify(address, error);
    });
    // After a stall of this process the time may be over. Node warns of a negative delay.
    const leftMs = Math.max(1, Math.ceil(startedAt + timeoutMs - performance.now()));
    if (typeof opened !== "string") return await this.#streamOn(opened, address, peer).post(body, leftMs);
    peer.plainUntil = performance.now() + (opened === "plain" ? PLAIN_FOR_MS : SILENT_FOR_MS);
    if (opened === "silent" && typeof body !== "string")
      throw noReply(address, peer.target.host, performance.now() - startedAt);
    return await this.#plain.post(address, body, leftMs);
  }

  #streamOn(opened: UpgradedSocket, address: string, peer: Peer): PeerStream {
    const { idle, busy } = peer;
    peer.streams++;
    const release = (stream: PeerStream) => {
      for (const [lane, used] of busy) if (used === stream) busy.delete(lane);
    };
    const stream = new PeerStream(opened, address, this.#plain.answering, {
      onIdle: (free) => {
        release(free);
        idle.push(free);
      },
      onEnd: (ended) => {
        release(ended);
        peer.streams--;
        this.#streams.delete(ended);
        const position = idle.indexOf(ended);
        if (position >= 0) idle.splice(position, 1);
      },
    });
    this.#streams.add(stream);
    if (this.#end.signal.aborted) stream.destroy("the transport was closed");
    return stream;
  }

  /** Breaks off all calls and closes every connection. Later calls are refused as `broken`. */
  close(): void {
    this.#end.abort();
    for (const stream of this.#streams) stream.destroy("the transport was closed");
    this.#plain.close();
  }
}

/** The lane's stream if it has room, or else an idle one. */
function takeStream({ idle, busy }: Peer, lane: Lane | undefined): PeerStream | undefined {
  const own = lane && busy.get(lane);
  if (own?.hasRoom) return own;
  const stream = idle.pop();
  if (lane !== undefined && stream !== undefined) busy.set(lane, stream);
  return stream;
}

function newPeer(address: string, hasTls: boolean): Peer {
  const target = parseTarget(address);
  // No stream is asked of a proxy. A path prefix is a proxy's, and so is TLS where the nodes have none.
  const isNodeItself = (hasTls || !target.tls) && target.path === "/raft";
  return {
    target,
    idle: [],
    busy: new Map(),
    streams: 0,
    plainUntil: isNodeItself ? 0 : Number.POSITIVE_INFINITY,
  };
}

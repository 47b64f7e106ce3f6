import type { IncomingMessage } from "node:http";
import type { Socket } from "node:net";
import type { Guard } from "../../shared/http/access/auth.ts";
import { guards } from "../../shared/http/access/auth.ts";
import type { CredentialText } from "../../shared/http/access/credentials.ts";
import { bodyTooLarge, RAFT_BODY_LIMIT_BYTES } from "../../shared/http/limits.ts";
import { problemReply } from "../../shared/peers/problem-reply.ts";
import type { ExchangeReply } from "../../shared/peers/wire/exchange.ts";
import type { ExchangeBody } from "../../shared/replica/ports.ts";
import { MAX_PIPELINED_RPCS } from "../../shared/replica/ports.ts";
import {
  encodeFrame,
  PEER_PROTOCOL,
  PeerFrameReader,
  PIPELINE_HEADER,
  RECEIPT_STATUS,
  RECEIPTS_HEADER,
} from "./peer-frames.ts";
import { TCP_KEEP_ALIVE_MS } from "./transport.ts";
import { UnfinishedFrames } from "./unfinished-frames.ts";

export interface PeerStreamsInOptions {
  /** The cluster secret. If set, a peer must present it to open a stream. */
  readonly secret: CredentialText | undefined;
  /** Handles the body of one RPC. `from` is the sender's IP address. Never rejects. */
  readonly exchange: (body: ExchangeBody, from: string | undefined) => Promise<ExchangeReply>;
  /** Called for every RPC that a member of the cluster sends on `socket`. */
  readonly onPeer: (socket: Socket, peer: string) => void;
  /** Called for every new stream. */
  readonly onStream?: () => void;
}

/** A peer that sends nothing for this long in the middle of a frame is considered dead. */
const FRAME_SILENCE_MS = 60_000;
/** How long a connection stays open after an error reply, so that the peer can read it. */
const LINGER_MS = 2_000;

const UPGRADED = [
  "HTTP/1.1 101 Switching Protocols",
  "connection: upgrade",
  `upgrade: ${PEER_PROTOCOL}`,
  `${PIPELINE_HEADER}: ${MAX_PIPELINED_RPCS}`,
  `${RECEIPTS_HEADER}: 1`,
  "\r\n",
].join("\r\n");

/** An RPC whose reply has not been written. `isLast`: the stream ends after this reply. */
interface UnansweredRpc {
  reply: ExchangeReply | null;
  readonly isLast: boolean;
}

/** The incoming end of peers' streams (peer-stream.ts). */
export class PeerStreamsIn {
  readonly #options: PeerStreamsInOptions;
  readonly #open = new Set<Socket>();
  readonly #guard: Guard;
  /** The authorization header with which each connection was opened. */
  readonly #shown = new WeakMap<Socket, string>();
  readonly #unfinished = new UnfinishedFrames();
  #closed = false;

  constructor(options: PeerStreamsInOptions) {
    this.#options = options;
    this.#guard = guards(options).raft;
  }

  /** Whether the request is an authorised upgrade to a peer stream. Other requests are handled as normal HTTP. */
  accepts(request: IncomingMessage): boolean {
    if (request.headers.upgrade?.toLowerCase() !== PEER_PROTOCOL) return false;
    if (request.method !== "GET" || request.url !== "/raft") return false;
    this.#shown.set(request.socket, request.headers.authorization ?? "");
    return this.#knowsSecret(request.socket);
  }

  #knowsSecret(socket: Socket): boolean {
    const authorization = this.#shown.get(socket) ?? "";
    try {
      this.#guard(new Request("http://node/raft", { headers: { authorization } }));
      return true;
    } catch {
      return false;
    }
  }

  /** Takes over the connection of an accepted upgrade request. `head` holds the bytes received after that request. */
  take(socket: Socket, head: Buffer): void {
    if (this.#closed) {
      // The node is shutting down, so close the socket. The HTTP server cannot close an upgraded connection, but would wait
      // for it to end.
      socket.destroy();
      return;
    }
    this.#open.add(socket);
    this.#options.onStream?.();
    const from = socket.remoteAddress;
    const { secret } = this.#options;
    let checked: string | null = null;
    /**
     * Whether the secret that opened this connection is no longer valid. The connection then ends, and a member reconnects
     * with its new secret.
     */
    const isWithdrawn = () => {
      if (typeof secret !== "function" || secret() === checked) return false;
      checked = secret();
      return !this.#knowsSecret(socket);
    };
    let timer: NodeJS.Timeout | undefined;
    /** The RPCs whose replies have not been written, oldest first. */
    const rpcs: UnansweredRpc[] = [];
    const writeReplies = () => {
      // Replies are written in order, and only while the socket's buffer has room, so a peer that does not read gets no
      // more.
      while (rpcs[0]?.reply && !socket.destroyed && !socket.writableNeedDrain) {
        const { status, body, peer } = rpcs[0].reply;
        if (peer !== null) this.#options.onPeer(socket, peer);
        socket.write(encodeFrame(status, body));
        if (rpcs.shift()?.isLast) socket.end();
      }
    };
    const refuse = (error: unknown) => {
      rpcs.push({ reply: problemReply(error), isLast: true });
      writeReplies();
      setTimeout(() => socket.destroy(), LINGER_MS).unref();
    };
    const reader = new PeerFrameReader(RAFT_BODY_LIMIT_BYTES, {
      frame: (_status, body) => {
        clearTimeout(timer);
        timer = undefined;
        this.#unfinished.release(socket);
        // Close the connection if the sender exceeds the announced limit of RPCs in flight, because it then does not follow
        // this protocol.
        if (rpcs.length >= MAX_PIPELINED_RPCS || socket.destroyed || isWithdrawn()) {
          socket.destroy();
          return;
        }
        const rpc: UnansweredRpc = { reply: null, isLast: false };
        rpcs.push(rpc);
        void this.#options.exchange(body, from).then((reply) => {
          rpc.reply = reply;
          writeReplies();
        });
      },
      badText: refuse,
      tooLarge: () => refuse(bodyTooLarge(RAFT_BODY_LIMIT_BYTES)),
    });
    let bytesRead = 0;
    let isReceiptDue = false;
    const writeReceipt = () => {
      isReceiptDue = false;
      if (reader.isMidFrame && socket.writable && !socket.writableNeedDrain)
        socket.write(encodeFrame(RECEIPT_STATUS, String(bytesRead)));
    };
    const read = (chunk: Buffer) => {
      bytesRead += chunk.length;
      reader.push(chunk);
      if (!reader.isMidFrame || socket.destroyed) return;
      this.#unfinished.hold(socket, reader.heldBytes);
      timer = timer?.refresh() ?? setTimeout(() => socket.destroy(), FRAME_SILENCE_MS);
      if (isReceiptDue) return;
      // The progress receipt is deferred, so that one receipt covers all chunks that have arrived together.
      isReceiptDue = true;
      setImmediate(writeReceipt);
    };
    socket.setTimeout(0).setNoDelay(true).setKeepAlive(true, TCP_KEEP_ALIVE_MS);
    socket.on("data", read).on("drain", writeReplies).on("drain", writeReceipt);
    // Close the socket when the peer ends its side, because a server's connection would otherwise stay half open.
    socket.on("end", () => socket.destroy());
    socket.on("error", () => socket.destroy());
    socket.on("close", () => {
      clearTimeout(timer);
      this.#unfinished.release(socket);
      this.#open.delete(socket);
    });
    socket.write(UPGRADED);
    if (head.length > 0) read(head);
  }

  close(): void {
    this.#closed = true;
    for (const socket of this.#open) socket.destroy();
  }
}

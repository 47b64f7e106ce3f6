import type { IncomingMessage } from "node:http";
import type { Socket } from "node:net";
import type { Server } from "node:tls";
import { createServer, TLSSocket } from "node:tls";
import type { RaftLiteError } from "../../shared/errors.ts";
import { httpError } from "../../shared/http/http-error.ts";
import { PEER_PROTOCOL } from "../peers/peer-frames.ts";
import { HangUps } from "./hang-ups.ts";
import { withdrawsTrust } from "./identity.ts";
import type { NodeTls } from "./node-tls.ts";
import { endOf } from "./pem-files.ts";
import { certificateProblem, TLS_REQUIRED } from "./tls-problem.ts";

/** RFC 8446, 5.1: the first byte of a handshake. No HTTP request begins with it. */
const HANDSHAKE = 22;
const HANDSHAKE_WITHIN_MS = 10_000;
const NO_CERTIFICATE = "it presented no certificate";

interface Arrival {
  readonly socket: Socket;
  readonly admit: (socket: Socket) => void;
}

/** Terminates TLS on one port, and tracks which connections have authenticated as nodes. */
export class TlsListener {
  readonly #tls: NodeTls;
  readonly #asksForCertificates: boolean;
  readonly #isForNodes: boolean;
  #server: Server;
  /** The connections whose handshake is in progress, keyed by `endsOf`. */
  readonly #arrivals = new Map<string, Arrival>();
  readonly #proven = new Set<Socket>();
  readonly #hangUps = new HangUps();
  /**
   * Tells the "close" handler of the underlying TCP socket, which runs next, that the handshake ended with a TLS error. That
   * handler reports the failure, because it knows the remote address, which the TLS socket has already lost.
   */
  #hasSslError = false;
  readonly #problems = new WeakMap<Socket, string>();

  /** The client port of a protected node asks for certificates too, because a peer's certificate admits a caller there. */
  constructor(tls: NodeTls, port: "nodes" | "clients" | "protected clients") {
    this.#tls = tls;
    this.#isForNodes = port === "nodes";
    this.#asksForCertificates = port !== "clients" && tls.identity.pem.ca !== undefined;
    this.#server = this.#newServer();
    tls.onRenewed.add(this.#renew);
  }

  /** Calls `serve` with the decrypted connection, or with `socket` itself if the client uses no TLS (see `refusalOf`). */
  take(socket: Socket, serve: (socket: Socket) => void): void {
    const ends = endsOf(socket);
    const from = socket.remoteAddress ?? "";
    const drop = (): void => void socket.destroy();
    const timer = setTimeout(drop, HANDSHAKE_WITHIN_MS);
    let hasBegun = false;
    const forget = (): boolean => {
      clearTimeout(timer);
      return this.#arrivals.get(ends)?.socket === socket && this.#arrivals.delete(ends);
    };
    const admit = (ready: Socket): void => {
      forget();
      ready.allowHalfOpen = true;
      serve(ready);
    };
    this.#arrivals.set(ends, { socket, admit });
    // Close the socket as soon as the client ends its side. The handshake can then no longer complete, and a half-open
    // socket would stay until the handshake timeout.
    socket.allowHalfOpen = false;
    socket.on("error", drop);
    socket.once("close", () => {
      if (!forget() || !hasBegun) return;
      const wasRefused = this.#hasSslError;
      this.#hasSslError = false;
      if (!wasRefused && !this.#hangUps.record(from)) return;
      const message = `The TLS handshake with ${from} failed: it may trust a different CA, or expect a different name in this node's certificate`;
      this.#tls.reportRefusal("tls-handshake", from, message);
    });
    socket.once("data", (first: Buffer) => {
      socket.pause().unshift(first);
      hasBegun = first[0] === HANDSHAKE;
      if (hasBegun) this.#server.emit("connection", socket);
      else admit(socket.resume());
    });
  }

  /** Whether requests on this connection are answered at all. */
  serves(socket: Socket): boolean {
    return socket instanceof TLSSocket || this.#tls.isOptional;
  }

  /**
   * Returns the error for a plain HTTP request if TLS is required, or for an untrusted caller that requests a peer stream.
   * Returns null for other requests.
   */
  refusalOf({ socket, headers }: IncomingMessage): RaftLiteError | null {
    const asksForStream =
      this.#isForNodes && this.#asksForCertificates && headers.upgrade?.toLowerCase() === PEER_PROTOCOL;
    if (this.serves(socket)) return asksForStream ? this.peerRefusal(socket) : null;
    const from = socket.remoteAddress ?? "";
    this.#tls.reportRefusal(TLS_REQUIRED, from, `Refused plain HTTP from ${from}: this port requires TLS`);
    const message = "this port requires TLS, but the request used plain HTTP: use https://";
    return httpError(400, TLS_REQUIRED, message, { outcome: "none" });
  }

  /** Returns why this connection may not use the Raft routes, or null if it may. */
  peerRefusal(socket: Socket | undefined): RaftLiteError | null {
    if (socket !== undefined && this.mayBePeer(socket)) return null;
    const problem = (socket && this.#problems.get(socket)) ?? NO_CERTIFICATE;
    this.#reportUntrusted(socket, problem);
    return httpError(403, "certificate-refused", `the caller is not a node of this cluster: ${problem}`);
  }

  /** Ends the handshakes that are under way. */
  close(): void {
    this.#tls.onRenewed.delete(this.#renew);
    for (const { socket } of this.#arrivals.values()) socket.destroy();
    this.#arrivals.clear();
  }

  /** Whether the caller has presented a certificate from the cluster's CA. */
  hasPeerCertificate(socket: Socket): boolean {
    return this.#proven.has(socket);
  }

  mayBePeer(socket: Socket): boolean {
    if (!(socket instanceof TLSSocket)) return this.#tls.isOptional;
    return this.#tls.identity.pem.ca === undefined || this.#proven.has(socket);
  }

  #reportUntrusted(socket: Socket | undefined, problem: string): void {
    const from = socket?.remoteAddress ?? "";
    const code = problem === NO_CERTIFICATE ? "certificate-missing" : "certificate-refused";
    this.#tls.reportRefusal(code, from, `Refused a peer connection from ${from}: ${problem}`);
  }

  /**
   * Replaces the TLS server after a certificate renewal. The new server has new ticket keys, so sessions that an earlier CA
   * authenticated cannot be resumed.
   */
  readonly #renew = (isWithdrawn: boolean): void => {
    this.#server = this.#newServer();
    if (isWithdrawn) for (const socket of this.#proven) socket.destroy();
  };

  #newServer(): Server {
    const { identity } = this.#tls;
    // Clients need no certificate, so the handshake succeeds without one. The Raft routes reject such connections later.
    const options = { ...identity.pem, requestCert: this.#asksForCertificates, rejectUnauthorized: false };
    const server = createServer(options, (socket) => {
      socket.on("error", () => socket.destroy());
      const arrival = this.#arrivals.get(endsOf(socket));
      if (arrival === undefined || withdrawsTrust(identity, this.#tls.identity)) {
        socket.destroy();
        return;
      }
      socket.disableRenegotiation();
      this.#checkCertificate(socket);
      arrival.admit(socket);
    });
    return server.on("tlsClientError", (error: NodeJS.ErrnoException, socket) => {
      // The remote side has sent a TLS alert, or data that is not TLS.
      if (error.code?.startsWith("ERR_SSL_")) this.#hasSslError = true;
      socket.destroy();
    });
  }

  #checkCertificate(socket: TLSSocket): void {
    // Require a certificate as well as `authorized`, which can be true for a resumed session in which no certificate was
    // presented.
    const shown = socket.getPeerX509Certificate();
    if (shown === undefined) return;
    // A certificate is not verified again when its session is resumed, so its expiry is checked here.
    const hasExpired = endOf(shown) < Date.now();
    if (socket.authorized && !hasExpired) {
      this.#proven.add(socket);
      this.#hangUps.forget(socket.remoteAddress ?? "");
      socket.once("close", () => this.#proven.delete(socket));
      return;
    }
    const code = hasExpired ? "CERT_HAS_EXPIRED" : String(socket.authorizationError);
    const problem = certificateProblem(code, "--tls-ca") ?? `its certificate is not valid (${code})`;
    this.#problems.set(socket, problem);
    if (this.#isForNodes) this.#reportUntrusted(socket, problem);
  }
}

/** Returns a key that is the same for a TCP connection and for the TLS connection on top of it. */
function endsOf({ localAddress, remoteAddress, remotePort }: Socket): string {
  return `${localAddress} ${remoteAddress} ${remotePort}`;
}

import { once } from "node:events";
import type { Server, Socket } from "node:net";
import { connect, createServer } from "node:net";
import { setTimeout as sleep } from "node:timers/promises";
import { LOCAL_HOST } from "../../../ec2-node/defaults.ts";
import type { HttpMessage } from "../evidence/rpcs/http-reader.ts";
import { HttpReader } from "../evidence/rpcs/http-reader.ts";
import { rejectConnection } from "./reject-connection.ts";

export interface LinkEvents {
  connected(): void;
  /** The called node has sent bytes. */
  answered?(): void;
  /**
   * Reports an RPC, and returns a callback for its response. Without `recordRpc`, the proxy does not parse the traffic, so
   * it closes connections without waiting for RPCs in flight.
   */
  readonly recordRpc?: ((request: HttpMessage) => (reply: HttpMessage | null) => void) | undefined;
}

/**
 * The state of a proxy between two nodes. Only a `refusing` proxy closes its port. A `rejecting` proxy accepts connections
 * and fails them at once. A `silent` proxy accepts them, but forwards nothing.
 */
export type LinkState = "open" | "refusing" | "rejecting" | "silent";

const RPC_ENDS_WITHIN_MS = 2000;

/**
 * A TCP proxy from one node to another, for any protocol. When the lab cuts the link, an HTTP request in flight may finish
 * first. Aborting it could crash the many Python programs that catch only `URLError`, which urllib raises for a refused
 * connection but not for a broken one.
 */
export class Link {
  readonly port: number;
  readonly #target: number;
  readonly #events: LinkEvents;
  readonly #connections = new Set<LinkConnection>();
  readonly #silenced = new Set<Socket>();
  readonly #servers: Server[] = [];
  #state: LinkState = "refusing";
  #onReply: (() => void) | null = null;

  constructor(port: number, target: number, events: LinkEvents) {
    this.port = port;
    this.#target = target;
    this.#events = events;
  }

  get state(): LinkState {
    return this.#state;
  }

  /** Changes the link's state, at once for new connections. Resolves when the RPCs in flight have ended. */
  async set(state: LinkState): Promise<void> {
    this.#onReply = null;
    if (state === this.#state) return;
    this.#state = state;
    for (const socket of this.#silenced) socket.destroy();
    const ending = state === "open" ? [] : [...this.#connections].map((connection) => connection.finish());
    if (state === "refusing") {
      for (const server of this.#servers.splice(0)) server.close();
    } else if (this.#servers.length === 0) {
      // A program that calls `localhost` tries ::1 first, and must not find a closed port there either. IPv6 may be disabled.
      const ipv6 = state === "rejecting" && this.#listen("::1").catch(() => undefined);
      await Promise.all([this.#listen(LOCAL_HOST), ipv6]);
    }
    await Promise.all(ending);
  }

  async #listen(host: string): Promise<void> {
    const server = createServer({ allowHalfOpen: true, noDelay: true }, (socket) => this.#accept(socket));
    this.#servers.push(server);
    await once(server.listen(this.port, host), "listening");
  }

  /** Starts refusing connections at the next response, before the caller receives that response. */
  closeAfterReply(onReply: () => void): void {
    this.#onReply = onReply;
  }

  #accept(caller: Socket): void {
    if (this.#state === "rejecting") {
      rejectConnection(caller);
      return;
    }
    this.#events.connected();
    if (this.#state === "silent") {
      this.#silenced.add(caller);
      caller.on("error", () => undefined).on("close", () => this.#silenced.delete(caller));
      return;
    }
    const target = connect({ host: LOCAL_HOST, port: this.#target, allowHalfOpen: true, noDelay: true });
    const connection = new LinkConnection(caller, target, this.#events);
    this.#connections.add(connection);
    caller.on("close", () => this.#connections.delete(connection));
    target.prependListener("data", () => {
      this.#events.answered?.();
      const onReply = this.#onReply;
      if (onReply === null) return;
      // Forward this response before closing, even if the proxy cannot parse the connection's protocol.
      connection.finishAfterData();
      void this.set("refusing");
      onReply();
    });
  }
}

/** One proxied connection. Forwards bytes in both directions, and parses them. */
class LinkConnection {
  readonly #caller: Socket;
  readonly #target: Socket;
  readonly #awaited: ((reply: HttpMessage | null) => void)[] = [];
  readonly #requests: HttpReader | undefined;
  readonly #replies = new HttpReader((reply) => this.#awaited.shift()?.(reply));
  readonly #ended = Promise.withResolvers<void>();
  #isFinishing = false;
  #awaitsData = false;

  constructor(caller: Socket, target: Socket, { recordRpc: onRpc }: LinkEvents) {
    this.#caller = caller;
    this.#target = target;
    this.#requests = onRpc && new HttpReader((request) => this.#awaited.push(onRpc(request)));
    // Add the parsers before the pipes, so that a message is recorded before its receiver can act on it.
    if (this.#requests !== undefined) {
      caller.on("data", (chunk: Buffer) => this.#requests?.push(chunk));
      target.on("data", (chunk: Buffer) => this.#replies.push(chunk)).on("end", () => this.#replies.end());
    }
    caller.pipe(target).pipe(caller);
    for (const socket of [caller, target]) socket.on("error", () => this.#break());
    caller.on("data", () => this.#hangUpIfDone());
    target.on("data", () => {
      this.#awaitsData = false;
      this.#hangUpIfDone();
    });
    target.on("end", () => this.#end());
  }

  /** Closes the connection after the RPC in flight. */
  async finish(): Promise<void> {
    this.#isFinishing = true;
    this.#hangUpIfDone();
    const late = sleep(RPC_ENDS_WITHIN_MS, "late", { ref: false });
    if ((await Promise.race([this.#ended.promise, late])) === "late") this.#break();
  }

  finishAfterData(): void {
    this.#awaitsData = true;
  }

  get #isInRpc(): boolean {
    const requests = this.#requests;
    if (requests === undefined || requests.hasGivenUp || this.#replies.hasGivenUp) return false;
    return this.#caller.bytesRead === 0 || requests.isInMessage || this.#awaited.length > 0;
  }

  #hangUpIfDone(): void {
    if (!this.#isFinishing || this.#awaitsData || this.#isInRpc) return;
    this.#caller.unpipe().resume().end();
    this.#target.destroy();
    this.#end();
  }

  #break(): void {
    this.#caller.destroy();
    this.#target.destroy();
    this.#end();
  }

  #end(): void {
    for (const onReply of this.#awaited.splice(0)) onReply(null);
    this.#ended.resolve();
  }
}

import { readFileSync } from "node:fs";
import type { IncomingMessage } from "node:http";
import type { Socket } from "node:net";
import { RaftLiteError } from "../../shared/errors.ts";
import { isLivenessProbe } from "./liveness-route.ts";

const MAX_CONNECTIONS = 20_000;
/** File descriptors that are kept free: for the data, for peers, and for refusing clients beyond the limit. */
const OTHER_FILES = 256;

const OF_PEERS = /^\/(raft|request_?vote|append_?entries|timeout_?now|install_?snapshot)$/i;

/** Whether a request comes from a peer or is a liveness probe. Load from clients must not keep these out. */
export function isAlwaysServed(method: string | undefined, url: string): boolean {
  return OF_PEERS.test(url) || isLivenessProbe(method, url);
}

/** `MAX_CONNECTIONS`, or fewer if the system's limit of open files is lower. */
export function defaultMaxConnections(): number {
  let files = Number.NaN;
  try {
    files = Number(/^Max open files\s+(\d+)/m.exec(readFileSync("/proc/self/limits", "latin1"))?.[1]);
  } catch {
    // Only Linux has /proc/self/limits. Other systems use `MAX_CONNECTIONS`.
  }
  return files > 0 ? Math.min(MAX_CONNECTIONS, Math.max(OTHER_FILES, files - OTHER_FILES)) : MAX_CONNECTIONS;
}

/**
 * How many connections are served at a time. A client beyond the limit gets an error at its first request. Peers are
 * always served: without them the node would be cut off from its cluster. So are liveness probes, or a busy node
 * would be restarted.
 */
export class ConnectionLimit {
  readonly #most: number;
  readonly #tooMany = new WeakSet<Socket>();
  #open = 0;

  constructor(most: number) {
    this.#most = most;
  }

  /** Whether a new connection is within the limit. */
  admit(socket: Socket): boolean {
    this.#open++;
    if (this.#open <= this.#most) return true;
    this.#tooMany.add(socket);
    return false;
  }

  release(): void {
    this.#open--;
  }

  /** Returns the error for a request on a connection beyond the limit, or null if the request is served. */
  refusalOf({ socket, method, url = "" }: IncomingMessage): RaftLiteError | null {
    if (!this.#tooMany.has(socket) || isAlwaysServed(method, url)) return null;
    const message = `this node has reached its limit of ${this.#most} connections: close idle connections, or reuse them`;
    return new RaftLiteError("too-many-connections", message, { status: 503, details: { outcome: "none" } });
  }
}

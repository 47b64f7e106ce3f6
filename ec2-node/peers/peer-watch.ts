import type { PortProbe } from "./probe.ts";

/**
 * How many times the leader's port is probed again after it has accepted a connection and dropped it at once. A dying
 * process does that only briefly, so a port that keeps doing so is not taken as a crash.
 */
const MAX_REDIALS = 3;

export interface KnownLeader {
  readonly id: string;
  readonly term: number;
  /** The base URL at which this node reaches the leader, or null if it is unknown. */
  readonly address: string | null;
}

/**
 * Distinguishes a crashed leader from a connection that merely closed (docs/internals/consensus.md, "Elections"). The
 * *current* leader counts as crashed if its connection has closed and an immediate reconnect is refused. A silent host, a
 * reset, an idle close or a refusal by a proxy is not proof of a crash.
 */
export class PeerWatch {
  readonly #leader: () => KnownLeader | null;
  readonly #probe: PortProbe;
  readonly #onLost: (peer: string) => void;
  readonly #hasTls: boolean;
  readonly #redialling = new Set<string>();

  /** `leader` is called before and after the redial. If the leader has changed meanwhile, the loss is not reported. */
  constructor(
    leader: () => KnownLeader | null,
    probe: PortProbe,
    onLost: (peer: string) => void,
    hasTls = false,
  ) {
    this.#hasTls = hasTls;
    this.#leader = leader;
    this.#probe = probe;
    this.#onLost = onLost;
  }

  /**
   * Called when the last connection with `peer` has closed. If `peer` is the leader, checks whether it has crashed. Never
   * rejects.
   */
  async connectionClosed(peer: string): Promise<void> {
    const before = this.#leader();
    if (before === null || before.id !== peer || before.address === null) return;
    if (!isDirect(before.address, this.#hasTls) || this.#redialling.has(peer)) return;
    this.#redialling.add(peer);
    try {
      let outcome = await this.#probe(before.address);
      // Probe again after a dropped connection. The kernel often closes a dying process's connections before its listening
      // socket (on Linux, at every second kill -9). A connection that is accepted in between is dropped at once.
      for (let again = 0; outcome === "dropped" && again < MAX_REDIALS; again++) {
        outcome = await this.#probe(before.address);
      }
      const after = this.#leader();
      if (outcome === "refused" && after?.id === peer && after.term === before.term) this.#onLost(peer);
    } finally {
      this.#redialling.delete(peer);
    }
  }
}

/**
 * Whether the address leads directly to a node's process, so that a refused connection shows that the node is down. A
 * Durable Object or a proxy is assumed if the address has a path prefix, or if it is https although this node has no TLS.
 */
function isDirect(address: string, hasTls: boolean): boolean {
  const url = URL.parse(address);
  return url !== null && (hasTls || url.protocol === "http:") && url.pathname === "/";
}

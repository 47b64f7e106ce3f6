import { isIPv4 } from "node:net";
import { networkInterfaces } from "node:os";
import { usageError } from "../../shared/config/usage-error.ts";
import type { PeerAddress } from "./peers.ts";

/** What a node knows of itself before it has connected to a peer. */
export interface SelfDescription {
  readonly id: string;
  /** The address the server is bound to, as given with `--host`. */
  readonly host: string;
  readonly port: number;
  /** The normalised URL from `--advertise`. */
  readonly advertise: string | null;
  /** Addresses of this machine's own interfaces. */
  readonly interfaces: readonly string[];
  readonly hasTls?: boolean;
}

/**
 * The list without entries that clearly name the node itself: its id, its advertised URL, or an address of this machine
 * with its port. Any other is recognised on connection. Throws a usage error when such an address has another node's
 * id.
 */
export function withoutSelf(
  peers: readonly PeerAddress[],
  self: SelfDescription,
  name = "--peers",
): PeerAddress[] {
  return peers.filter((peer) => {
    if (peer.id === self.id) return false;
    if (peer.address !== self.advertise && !isOwnAddress(new URL(peer.address), self)) return true;
    if (peer.id === null) return false;
    throw usageError(
      `${name}: ${peer.id}=${peer.address} is the address of this node, whose id is ${self.id}; mend the id, the port or the list`,
    );
  });
}

function isOwnAddress(url: URL, self: SelfDescription): boolean {
  // A node serves at the root, and HTTPS only with a certificate. Any other URL with its port belongs to a proxy in front of it.
  if ((url.protocol !== "http:" && !self.hasTls) || url.pathname !== "/") return false;
  if (Number(url.port || (url.protocol === "http:" ? 80 : 443)) !== self.port) return false;
  return boundTo(self.host, url.hostname.replace(/^\[|\]$/g, ""), self.interfaces);
}

/** Whether a server bound to `host` answers at `name` on this machine. */
function boundTo(host: string, name: string, interfaces: readonly string[]): boolean {
  const bound = host.replace(/^\[|\]$/g, "").toLowerCase();
  if (name === bound) return true;
  const everywhere = bound === "::" || bound === "0.0.0.0";
  if (name === "localhost") return everywhere || isLoopback(bound);
  if (bound === "localhost") return name === "127.0.0.1" || name === "::1";
  if (!everywhere || (bound === "0.0.0.0" && !isIPv4(name))) return false;
  return isLoopback(name) || name === "0.0.0.0" || name === "::" || interfaces.includes(name);
}

function isLoopback(address: string): boolean {
  return address === "::1" || (isIPv4(address) && address.startsWith("127."));
}

/** The addresses of this machine's interfaces. */
export function ownAddresses(): string[] {
  return Object.values(networkInterfaces()).flatMap((list) => (list ?? []).map((entry) => entry.address));
}

/** The `host:port` by which this machine reaches a server that listens on `host`. */
export function localAddress(host: string, port: number): string {
  const reachable = host === "0.0.0.0" ? "127.0.0.1" : host === "::" ? "::1" : host;
  return `${reachable.includes(":") ? `[${reachable}]` : reachable}:${port}`;
}

import { isIPv4 } from "node:net";
import type { NetworkInterfaceInfo } from "node:os";
import { networkInterfaces } from "node:os";
import { usageError } from "../../shared/config/usage-error.ts";
import { warn } from "../../shared/text/warn.ts";
import { isLoopback } from "../../shared/util/loopback.ts";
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
 * Returns the peer list without the entries that clearly name this node: by its id, by its advertised URL, or by an address
 * of this machine with the node's port. Other entries that lead to this node are detected when it connects. Throws a usage
 * error if this node's address is listed with another id.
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
      `${name}: ${peer.id}=${peer.address} is the address of this node, whose id is ${self.id}; fix the id, the port or the list`,
    );
  });
}

function isOwnAddress(url: URL, self: SelfDescription): boolean {
  // A node serves only at the root path, and serves HTTPS only if it has a certificate. So any other URL belongs to a proxy,
  // even if it has the node's port.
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

let hasWarned = false;

/**
 * Returns this machine's interfaces, or none if the system refuses to list them, as Android and sandboxes without netlink
 * do. Callers must treat the list as a hint.
 */
export function ownInterfaces(): NetworkInterfaceInfo[] {
  try {
    return Object.values(networkInterfaces()).flatMap((list = []) => list);
  } catch (error) {
    if (!hasWarned)
      warn(
        `cannot list the network interfaces, so this node may not recognize its own address unless it advertises it (${(error as Error).message})`,
      );
    hasWarned = true;
    return [];
  }
}

/** The addresses of this machine's interfaces. */
export function ownAddresses(): string[] {
  return ownInterfaces().map(({ address }) => address);
}

/** The host by which this machine reaches a server that listens on `host`. */
export function localHost(host: string): string {
  return host === "0.0.0.0" ? "127.0.0.1" : host === "::" ? "::1" : host;
}

/** The `host:port` by which this machine reaches a server that listens on `host`. */
export function localAddress(host: string, port: number): string {
  const reachable = localHost(host);
  return `${reachable.includes(":") ? `[${reachable}]` : reachable}:${port}`;
}

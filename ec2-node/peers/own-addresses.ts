import { X509Certificate } from "node:crypto";
import { isIP } from "node:net";

export interface Listening {
  readonly host: string;
  readonly port: number;
  readonly clientPort: number | null;
  readonly advertise: string | null;
  /** The node's certificate as PEM, if it serves TLS only. */
  readonly certificate?: string | undefined;
  /** The addresses of this machine's interfaces. */
  readonly interfaces: readonly string[];
}

/**
 * Returns the addresses at which other nodes may reach this node's Raft routes, the most likely first. `:PORT` means that
 * port at the source address of this node's RPCs. If `--advertise` is set, only that URL is returned, unless it may lead to
 * the client port.
 */
export function ownPeerAddresses({
  host,
  port,
  clientPort,
  advertise,
  certificate,
  interfaces,
}: Listening): string[] {
  const advertised = advertise === null ? null : new URL(advertise);
  const advertisedPort =
    advertised && Number(advertised.port || (advertised.protocol === "https:" ? 443 : 80));
  if (advertise !== null && (clientPort === null || advertisedPort === port)) return [advertise];
  const scheme = certificate === undefined ? "http" : "https";
  const at = (name: string) => `${scheme}://${isIP(name) === 6 ? `[${name}]` : name}:${port}`;
  // Outgoing RPCs may have another source address than the one that the node listens on, so both are candidates.
  const bound = isEverywhere(host)
    ? [`:${port}`]
    : isLocalhost(host)
      ? [`:${port}`, at(host)]
      : [at(host), `:${port}`];
  const beside = advertised === null ? [] : [at(advertised.hostname)];
  const mapped = advertise === null || advertisedPort === clientPort ? [] : [advertise];
  if (certificate === undefined) return [...mapped, ...bound, ...beside];
  const own = new X509Certificate(certificate);
  const names = [...(own.subjectAltName ?? "").matchAll(/(?:^|, )DNS:([\w.-]+)(?=,|$)/g)].map(
    (match) => match[1]!,
  );
  const isNamed = (name: string) => (isIP(name) ? own.checkIP(name) : own.checkHost(name)) !== undefined;
  const isBoundNamed = isEverywhere(host)
    ? interfaces.some((one) => !isLocalhost(one) && isNamed(one))
    : isNamed(host);
  // All names in the certificate are candidates, because one certificate may name all nodes. The leader finds out which name
  // leads to this node.
  const byName = [...beside, ...names.filter((name) => !isLocalhost(name)).map(at)];
  const ordered = isBoundNamed ? [...bound, ...byName] : [...byName, ...bound];
  return [...new Set([...mapped, ...ordered, ...names.filter(isLocalhost).map(at)])];
}

function isEverywhere(host: string): boolean {
  return host === "0.0.0.0" || host === "::";
}

function isLocalhost(host: string): boolean {
  return host === "localhost" || host === "127.0.0.1" || host === "::1";
}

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
 * Returns candidate addresses at which other nodes may reach this node, the most likely first. For a candidate of the form
 * `:PORT`, the peer fills in the IP address that this node's RPCs come from. The `--advertise` URL is normally the only
 * candidate. Others are added if that URL may lead to the separate client port, which serves no Raft routes.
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
  // Offer both the listening address and `:PORT`, which stands for the source address of this node's RPCs. The two may
  // differ, for example on a machine with several interfaces.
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

/** The address that a member announces, and the IP address that its RPC came from. */
export interface Announcement {
  readonly text: string;
  readonly from?: string | undefined;
}

/**
 * Returns the base URL for an announcement. A bare port refers to the machine that the RPC came from, which is the member's
 * own if nodes connect directly. A member that is usually reached over TLS is never contacted without TLS, because RPCs
 * carry the cluster's secret.
 */
export function announcedAddress({ text, from }: Announcement, usual: string | null): string | null {
  const isSecure = usual?.startsWith("https:") ?? false;
  if (!text.startsWith(":")) {
    const url = baseUrlOf(text);
    return isSecure && !url?.startsWith("https:") ? null : url;
  }
  // TLS or a path in the usual address indicates a proxy, which a bare port would bypass.
  const isProxied = usual !== null && (isSecure || new URL(usual).pathname !== "/");
  if (from === undefined || isProxied) return null;
  const ip = plainIp(from);
  return baseUrlOf(`http://${ip.includes(":") ? `[${ip}]` : ip}${text}`);
}

export function baseUrlOf(text: string): string | null {
  if (!/^https?:\/\//.test(text) || !URL.canParse(text)) return null;
  const { origin, pathname } = new URL(text);
  return origin + pathname.replace(/\/+$/, "");
}

/** Returns the IP address in a URL, or undefined if the URL has a host name. */
export function ipOf(url: string | null): string | undefined {
  const host = url === null ? "" : new URL(url).hostname;
  if (host.startsWith("[")) return host.slice(1, -1);
  return /^\d+\.\d+\.\d+\.\d+$/.test(host) ? host : undefined;
}

/** Converts an IPv4-mapped IPv6 address, as a dual-stack socket shows it, to plain IPv4. */
export function plainIp(ip: string): string {
  return ip.replace(/^::ffff:(?=\d+\.)/i, "");
}

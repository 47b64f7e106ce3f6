/** An IPv4 address as the URL standard writes it. */
const IPV4 = /^\d+\.\d+\.\d+\.\d+$/;

/**
 * Reads a base URL as typed: `http://h:p`, `https://h/prefix/`, or without a scheme `h:p` and `[::1]:p`, which mean
 * http. Returns the normalised URL without a slash at the end, or the problem as the end of a sentence. `portRequired`:
 * a text without a scheme must have a port, so that a single word is not taken for a host.
 */
export function baseUrl(
  text: string,
  { portRequired }: { portRequired: boolean },
): { url: string } | { problem: string } {
  if (text === "") return { problem: "the address is empty" };
  const scheme = /^([a-z][a-z0-9+.-]*):\/\//i.exec(text)?.[1]?.toLowerCase();
  if (scheme !== undefined && scheme !== "http" && scheme !== "https") {
    return { problem: `the scheme must be http or https, not ${scheme}://` };
  }
  const rest = scheme === undefined ? text : text.slice(scheme.length + 3);
  const [authority = ""] = rest.split("/", 1);
  const problem = authorityProblem(authority, portRequired && scheme === undefined);
  if (problem !== null) return { problem };
  const url = `${scheme ?? "http"}://${rest}`;
  if (!URL.canParse(url)) return { problem: "invalid URL syntax" };
  if (/[?#]/.test(rest)) return { problem: "it must not contain ? or #" };
  // Reject shorthand such as `1` or `0x7f.1`. The URL standard reads it as an IPv4 address, but the user meant something
  // else.
  const { hostname, origin, pathname } = new URL(url);
  if (IPV4.test(hostname) && hostname !== hostOf(authority)) {
    return { problem: `"${hostOf(authority)}" is not a valid host` };
  }
  return { url: origin + pathname.replace(/\/+$/, "") };
}

function authorityProblem(authority: string, portRequired: boolean): string | null {
  const bracketed = /^\[[^[\]]*\](?::[^:]*)?$/.test(authority);
  if (!bracketed && /:.*:|[[\]]/.test(authority)) {
    return "it has too many colons (put an IPv6 address in brackets, as in [::1]:8000)";
  }
  const host = hostOf(authority);
  if (host === "") return "the host is missing";
  if (!bracketed && !/^[\p{L}\p{M}\p{N}._-]+$/u.test(host)) return `"${host}" is not a valid host`;
  const port = authority.slice(host.length + 1);
  if (port === "") return portRequired || authority !== host ? "the port is missing" : null;
  if (!/^\d+$/.test(port) || Number(port) < 1 || Number(port) > 65535) {
    return `"${port}" is not a port from 1 to 65535`;
  }
  return null;
}

function hostOf(authority: string): string {
  return authority.replace(/:[^\]]*$/, "");
}

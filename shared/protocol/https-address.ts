/** Converts an http:// base URL to https://, keeping its host, port and path. */
export function httpsAddress(address: string): string {
  if (!address.startsWith("http://") || !URL.canParse(address)) return address;
  const { hostname, port, pathname } = new URL(address);
  return `https://${hostname}${port === "443" ? "" : `:${port || 80}`}${pathname.replace(/\/$/, "")}`;
}

/**
 * The query parameter that repeats the key of /v1/kv/KEY. Proxies normalize a path but not a query, so a node can refuse a
 * request whose key was changed on the way.
 */
export const SENT_KEY = "sent-key";

/**
 * Matches the keys that a proxy might change: those with a character outside a short safe list, with an empty segment, or
 * with a segment that ends in a dot. Proxies decode twice, cut at `;`, `?` and `#`, turn `\` into `/`, normalize Unicode,
 * merge slashes, resolve `.` and `..`, and strip trailing slashes, dots and spaces.
 */
const FRAGILE = /[^\w./~:@=,-]|(?:^|[./])\/|[./]$/;

export function mayProxyChange(key: string): boolean {
  return FRAGILE.test(key);
}

/** Returns the path and query of a request for a key or prefix. `parameters` are already percent-encoded. */
export function keyTarget(key: string, parameters: readonly string[]): string {
  // The whole key is one path segment, slashes included. Otherwise URL parsing would resolve its "/../".
  const encoded = encodeURIComponent(key);
  const query = (FRAGILE.test(key) ? [...parameters, `${SENT_KEY}=${encoded}`] : parameters).join("&");
  return `/v1/kv/${encoded}${query && `?${query}`}`;
}

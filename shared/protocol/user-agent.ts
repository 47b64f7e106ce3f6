/**
 * The `User-Agent` of requests sent with node:http or a Worker's `fetch`, which add none. A firewall
 * may refuse a request without one, as Cloudflare's Browser Integrity Check does.
 */
export const USER_AGENT = "raft-lite";

import { fieldsOf } from "../../../shared/util/json.ts";
import type { JsonRequest } from "./http-json.ts";
import { requestJson } from "./http-json.ts";

/**
 * Relays requests to other members through a node whose URL the user gave, so that the token is sent only to that URL. A
 * member's advertised address is valid in the cluster's network. From this machine it may lead to an unrelated server, which
 * must not see the token.
 */

/** The timeout of a relayed request. It must exceed the 1.5 s for which the relaying node waits for the member. */
export const RELAY_TIMEOUT_MS = 3000;

/** A node at a URL that the user gave, which relays requests to other members. */
export interface Relay {
  readonly url: string;
  readonly node: string;
  readonly leader: string | null;
  /** The URL of the Cloudflare Worker in front of the node, if any. The Worker serves each member at /ID below this URL. */
  readonly workerUrl: string | null;
}

/** Whether `url` has the scheme, host and port of a given URL. */
export function isGivenServer(given: readonly string[], url: string): boolean {
  const origin = URL.parse(url)?.origin;
  return given.some((one) => new URL(one).origin === origin);
}

/** Returns the relay at `url`, or null if no node responds there or the node cannot relay. */
export async function relayAt(url: string, request: JsonRequest): Promise<Relay | null> {
  const reply = await requestJson(`${url}/v1/observe`, request).catch(() => null);
  const { node, leader, workerPath } = fieldsOf(reply?.body);
  if (reply?.status !== 200 || typeof node !== "string") return null;
  const workerUrl = typeof workerPath === "string" ? new URL(url).origin + workerPath : null;
  if (workerUrl !== null && !isGivenServer([url], workerUrl)) return null;
  return { url, node, leader: typeof leader === "string" ? leader : null, workerUrl };
}

/**
 * Returns the URL at which the relay serves `path` of the member `id`. The URL has a query string, so callers append
 * parameters with `&`.
 */
export function relayedUrl({ url, workerUrl }: Relay, id: string, path: string): string {
  const name = encodeURIComponent(id);
  return `${workerUrl === null ? url : `${workerUrl}/${name}`}${path}?node=${name}`;
}

import { fieldsOf } from "../../shared/util/json.ts";
import type { JsonRequest } from "./http-json.ts";
import { requestJson } from "./http-json.ts";

/**
 * A token goes only to the servers that the user gave. An address in a reply is one of the cluster's network, and on this
 * machine's network it may belong to another program. So a given node asks the other members.
 */

/** A node gives a member 1.5 s to answer in its place. */
export const RELAY_TIMEOUT_MS = 3000;

/** A node at a given URL. */
export interface Relay {
  readonly url: string;
  readonly node: string;
  readonly leader: string | null;
  /** The Worker in front of it, which serves each member under its id. */
  readonly workerUrl: string | null;
}

/** Whether `url` has the scheme, host and port of a given URL. */
export function isGivenServer(given: readonly string[], url: string): boolean {
  const origin = URL.parse(url)?.origin;
  return given.some((one) => new URL(one).origin === origin);
}

/** null: no node answers at `url`, or one of release 0.1, which relays nothing. */
export async function relayAt(url: string, request: JsonRequest): Promise<Relay | null> {
  const reply = await requestJson(`${url}/v1/observe`, request).catch(() => null);
  const { node, leader, workerPath } = fieldsOf(reply?.body);
  if (reply?.status !== 200 || typeof node !== "string") return null;
  const workerUrl = typeof workerPath === "string" ? new URL(url).origin + workerPath : null;
  if (workerUrl !== null && !isGivenServer([url], workerUrl)) return null;
  return { url, node, leader: typeof leader === "string" ? leader : null, workerUrl };
}

/** The URL at which the relay serves `path` of the member `id`. It ends with a query. */
export function relayedUrl({ url, workerUrl }: Relay, id: string, path: string): string {
  const name = encodeURIComponent(id);
  return `${workerUrl === null ? url : `${workerUrl}/${name}`}${path}?node=${name}`;
}

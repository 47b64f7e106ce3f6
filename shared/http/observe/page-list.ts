import type { RouteContext } from "../context.ts";
import { jsonArrayBody } from "../json-array.ts";
import { freshReply, jsonText } from "../reply.ts";

/** The length of one page of keys, locks or sessions. */
export const PAGE_ITEMS = 50;

/** Responds with the items as a JSON array. A null item is omitted, and only charges the pacer one unit of work. */
export async function listReply({ host, pacer }: RouteContext, items: Iterable<unknown>): Promise<Response> {
  function* texts(): Generator<string | null, void> {
    for (const item of items) yield item === null ? null : jsonText(item);
  }
  await pacer.turn();
  return freshReply(host, jsonArrayBody(texts(), pacer) ?? "[]");
}

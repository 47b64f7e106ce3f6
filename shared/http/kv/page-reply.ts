import { MAX_PAGE_SIZE } from "../../protocol/page-size.ts";
import { changesOf } from "../../store/key-space/store-changes.ts";
import type { PageRequest, PageRows } from "../../store/lists/list-page.ts";
import type { HttpContext, RoutedRequest, StoreReader } from "../context.ts";
import { idleSteps, jsonArrayBody } from "../json-array.ts";
import { badParameter, badValue, flag, parameter } from "../parameters.ts";
import { currentIndex } from "./consul-index.ts";
import type { ReadRequest } from "./kv-parameters.ts";
import { kvReply, readHeaders, rowText } from "./kv-reply.ts";
import { readMeter } from "./value-reads.ts";
import { withoutExpired } from "./without-expired.ts";

/** GET /v1/kv/PREFIX?recurse&page-size=N: one page of a list. */

/** A custom store, and the store of a blank group, lack this method. */
interface PagedStore extends StoreReader {
  readonly readListPage?: (prefix: string, request: PageRequest) => PageRows;
}

/** Parses the parameters of a `?recurse` read. Returns null if it asks for no page. Throws `bad-parameter` 400. */
export function pageRequest(request: RoutedRequest): PageRequest | null {
  const text = parameter(request, "page-size");
  if (text === undefined) return null;
  const size = /^\d+$/.test(text) ? Number(text) : 0;
  if (size < 1 || size > MAX_PAGE_SIZE)
    throw badValue("page-size", text, `an integer from 1 to ${MAX_PAGE_SIZE}`);
  const other = ["index", "changes"].find((name) => request.parameters.has(name));
  if (other !== undefined)
    throw badParameter("page-size", `the parameters page-size and ${other} cannot be combined`);
  return { size, after: parameter(request, "page-after") ?? null, isReverse: flag(request, "page-reverse") };
}

/**
 * Responds with a page, under the pacer's control. Resolves with null if the store has no pages. The caller must await
 * `untilReadable` first.
 */
export async function pageReply(
  context: HttpContext,
  { key, isStale, expiredUpTo }: ReadRequest,
  page: PageRequest,
): Promise<Response | null> {
  const { pacer } = context;
  const store: PagedStore = context.store;
  // A subclass or a wrapper with lists of its own may hide keys, which a page of the built-in store would show.
  if (changesOf(store) === undefined || typeof store.readListPage !== "function") return null;
  const rows = store.readListPage(key, page);
  const around = { before: '{"Rows":', behind: "" };
  let index = 0;
  function* items(): Generator<string | null, void> {
    // The store's index, because finding the prefix's own may cost more than the page.
    index = currentIndex(context);
    let stepsRead = readMeter(store);
    for (const row of rows) {
      yield* idleSteps(stepsRead());
      if (typeof row === "boolean") around.behind = `,"More":${row}}`;
      else yield row && rowText(row);
      stepsRead = readMeter(store);
    }
  }
  await pacer.turn();
  const body = withoutExpired(store, expiredUpTo, () => jsonArrayBody(items(), pacer, around)!);
  return kvReply(context, body, readHeaders(context, index, isStale));
}

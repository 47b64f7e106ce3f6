import type { HttpRequest } from "../request.ts";

type SenderHeaders = HttpRequest["headers"];

/**
 * Whether a browser sent a request with these headers. curl, health checks of proxies and programs either send none of
 * the headers checked here, or also send one that no browser sends.
 */
export function isFromBrowser(headers: SenderHeaders): boolean {
  return isMarked(headers) || isUnmarkedBrowser(headers);
}

/** Whether the request has `Origin` or `Sec-Fetch-Site`, which browsers add. Pages can neither change nor remove these headers. */
export function isMarked(headers: SenderHeaders): boolean {
  return headers.get("origin") !== null || headers.get("sec-fetch-site") !== null;
}

/**
 * Recognises a browser's request that has neither `Origin` nor a `Sec-Fetch` header. Browsers send a same-origin GET to a
 * host name that way over plain HTTP, so this is how a page reads a node after DNS rebinding. The sign is `Accept-Language`,
 * which a page can change but not leave out. The fetch of Node and of Deno sends that header too, and is excluded where it
 * adds one that no page can set: `Sec-Fetch-Mode`, or Deno's `Accept-Encoding`. Node adds none for a host name over plain
 * HTTP, so its requests need the exceptions of page-rules.ts.
 */
export function isUnmarkedBrowser(headers: SenderHeaders): boolean {
  return (
    headers.get("accept-language") !== null &&
    headers.get("sec-fetch-mode") === null &&
    headers.get("accept-encoding") !== "gzip,br"
  );
}

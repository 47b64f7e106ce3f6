import { pageAskedFor, pageUnless } from "../../shared/http/browser/page-reply.ts";
import { webHost } from "../../shared/http/host.ts";
import { PAGE_HTML, SIM_HTML } from "../../shared/http/page-html.ts";

/**
 * Replaces an error response with the web page that the request asks for, if any. `path` is relative to the base URL of a
 * node or of the Worker.
 */
export function withPage(reply: Response, request: Request, path: string): Response {
  const page = pageAskedFor(request, path);
  return page === null ? reply : pageUnless(reply, webHost, page === "sim" ? SIM_HTML : PAGE_HTML);
}

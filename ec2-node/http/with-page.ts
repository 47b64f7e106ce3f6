import { asksForPage, pageUnless } from "../../shared/http/browser/page-reply.ts";
import type { HttpRequest } from "../../shared/http/request.ts";
import { nodeHttpHost } from "./http-host.ts";

type NodeHandler = (request: HttpRequest) => Promise<Response>;

const NOT_BUILT = "The page is not built: run npm ci, and start the node again.";

/** The same handler, which also serves the page. */
export function withPage(handler: NodeHandler): NodeHandler {
  const answer: NodeHandler = async (request) => {
    // A checkout that was installed without its devDependencies has no page, and still runs nodes.
    const { PAGE_HTML } = await import("../../shared/http/page-html.ts").catch(() => ({
      PAGE_HTML: NOT_BUILT,
    }));
    return pageUnless(await handler(request), nodeHttpHost, PAGE_HTML);
  };
  return (request) => {
    const path = nodeHttpHost.isFromProgram?.(request) ? undefined : nodeHttpHost.sentPath?.(request);
    return path !== undefined && asksForPage(request, path) ? answer(request) : handler(request);
  };
}

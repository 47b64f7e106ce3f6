import type { ConfiguredNode } from "../config/config.ts";
import { withPage } from "../http/with-page.ts";

/**
 * Serves the web pages instead of an error response, under the Worker's own `path` and under each node's path. A node named
 * `sim` takes precedence over the simulator page.
 */
export function withFrontPage(
  reply: Response,
  request: Request,
  path: string,
  nodes: readonly ConfiguredNode[],
): Response {
  const { pathname } = new URL(request.url);
  const bases = [...nodes.map(({ id }) => `${path}/${id}`), path];
  const base = bases.find((one) => `${pathname}/`.startsWith(`${one}/`));
  return base === undefined ? reply : withPage(reply, request, pathname.slice(base.length));
}

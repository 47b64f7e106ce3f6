import { usageError } from "../../shared/config/usage-error.ts";
import { RaftLiteError } from "../../shared/errors.ts";

/** Helpers for serving a cluster under a URL path prefix, such as /raft. */

/** Throws `wrong-usage` unless `path` is empty or a valid URL path prefix. */
export function checkPath(path: unknown): void {
  const isPath = path === "" || (typeof path === "string" && /^(\/[\w.~-]+)+$/.test(path));
  // Reject `.` and `..` segments. They could never match, because URLs are normalized before they reach the Worker.
  if (isPath && !/\/\.{1,2}(\/|$)/.test(path)) return;
  throw usageError(
    `invalid path ${JSON.stringify(path)}: expected a path such as "/raft", with only the characters A-Z a-z ` +
      "0-9 - . _ ~ and slashes, and no trailing slash",
  );
}

/** Removes the prefix `path` from the request's URL. Throws `unknown-route` if the URL lacks that prefix. */
export function stripPathPrefix(path: string, request: Request): Request {
  const { origin, pathname } = new URL(request.url);
  if (pathname !== path && !pathname.startsWith(`${path}/`)) {
    const message = `the cluster is served under ${path}, e.g. ${path}/status`;
    throw new RaftLiteError("unknown-route", message, { status: 404 });
  }
  const rest = request.url.slice(origin.length + path.length);
  return new Request(`${origin}${rest.startsWith("/") ? "" : "/"}${rest}`, request);
}

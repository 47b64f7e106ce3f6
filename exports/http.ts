/**
 * A node's complete HTTP API as a single function from a fetch Request to a Response.
 *
 * @module raft-lite/http
 */

export type { PageOptions, PageRefusal } from "../shared/http/browser/page-rules.ts";
export type { StoreReader } from "../shared/http/context.ts";
export { createHandler } from "../shared/http/handler.ts";
export type { HandlerOptions, OwnRoutes } from "../shared/http/handler-options.ts";
export type { HttpHost } from "../shared/http/host.ts";

import type { RequestOptions } from "../../replica/requests.ts";
import { nextTurn } from "../../util/next-turn.ts";
import type { RouteContext, RoutedRequest } from "../context.ts";
import { requestOptions } from "../parameters.ts";

export interface WriteOptions extends RequestOptions {
  /** Resolves when the writes that are pipelined ahead of this one have reached the node. */
  readonly inOrder?: Promise<void>;
}

/**
 * Returns the options of a request that may write. Call it as soon as the request's handler begins.
 *
 * Routes differ in how many promises they await to read and check a request, so a pipelined write could reach the node before
 * an earlier one. But the earlier request has arrived completely, so it is ahead if the later one waits for the next task.
 */
export function writeOptions(context: RouteContext, request: RoutedRequest): WriteOptions {
  const { host } = context;
  const options = requestOptions(request);
  // The commands of other state machines all keep their order.
  if (!("store" in context)) return options;
  const connection = host.connectionOf?.(request);
  const { timing } = request;
  if (connection === undefined) return { ...options, mayWait: true, timing };
  const inOrder = new Promise<void>((resolve) => (host.defer ?? nextTurn)(resolve));
  return { ...options, mayWait: true, timing, connection, inOrder };
}

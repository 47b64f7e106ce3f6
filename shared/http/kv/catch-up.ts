import type { NodeApi } from "../../node/api.ts";
import type { RequestOptions } from "../../replica/requests.ts";
import type { HttpContext } from "../context.ts";
import { currentIndex } from "./consul-index.ts";
import type { ReadRequest } from "./kv-parameters.ts";

/** The context of a blocking read. The simulator uses this code too. */
export interface ReadContext extends Pick<HttpContext, "store"> {
  readonly node: Pick<NodeApi, "read" | "wait" | "undecided" | "firstIndex" | "leaderContactMs">;
}

const MAX_CATCH_UP_MS = 1000;

/** Each node's read in progress. Watchers share it, so that thousands of them do not crowd out linearizable reads. */
const readOf = new WeakMap<Pick<NodeApi, "read">, Promise<unknown>>();

/** Whether a stale blocking read has seen a later index, as a watcher behind a load balancer may have at another node. */
export function isAheadOfNode(context: ReadContext, { isStale, blocking }: ReadRequest): boolean {
  return isStale && blocking !== null && blocking.index > currentIndex(context);
}

/** Tries briefly to catch up with the leader, so that the watcher gets no older value than it has seen. Never rejects. */
export async function catchUp(
  context: ReadContext,
  asked: ReadRequest,
  { timeoutMs }: RequestOptions,
  signal: AbortSignal | undefined,
): Promise<void> {
  const { node } = context;
  const waitMs = Math.min(MAX_CATCH_UP_MS, asked.blocking?.waitMs ?? 0, timeoutMs);
  if (waitMs < 1 || node.leaderContactMs() === null) return;
  const subscribe = (wake: () => void) => {
    let isWaiting = true;
    // A read that is already in progress may have an older index than the watcher's, so a second one may follow it.
    const earlier = readOf.get(node) ?? Promise.resolve();
    void earlier.then(() => isWaiting && isAheadOfNode(context, asked) && sharedRead(node)).then(wake, wake);
    return () => {
      isWaiting = false;
    };
  };
  await node.wait(subscribe, { waitMs, signal }).catch(() => undefined);
}

function sharedRead(node: ReadContext["node"]): Promise<unknown> {
  const read =
    readOf.get(node) ??
    node
      .read({ timeoutMs: MAX_CATCH_UP_MS, forward: true })
      .catch(() => undefined)
      .finally(() => readOf.delete(node));
  readOf.set(node, read);
  return read;
}

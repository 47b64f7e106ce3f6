import type { NodeApi } from "../../node/api.ts";
import type { HttpContext } from "../context.ts";
import type { ReadRequest } from "./kv-parameters.ts";
import { isList } from "./kv-parameters.ts";

/** The indexes that replies carry as X-Consul-Index. */

export interface IndexContext extends Pick<HttpContext, "store"> {
  readonly node?: Pick<NodeApi, "firstIndex">;
}

/** Index of the last applied write, and at least `firstIndex`. */
export function currentIndex({ store, node }: IndexContext): number {
  return Math.max(firstIndex(node), store.lastChange);
}

/**
 * Index of the entry that founded the cluster, which no write has. It is answered before the first write: to a Consul client
 * 0 means "do not wait", and it would ask again at once, for ever. In a cluster that was made from a backup it is above all
 * indexes of the old cluster, whose clients may have seen changes that the backup lacks.
 */
export function firstIndex(node: IndexContext["node"]): number {
  return node?.firstIndex ?? 1;
}

/**
 * The index of a read's answer, which changes only when what was read does. `modifyIndex`: that of the one key that was found.
 * What was read has not changed since the index that this returns, so a client may wait from there.
 */
export function readIndex(context: IndexContext, asked: ReadRequest, modifyIndex?: number): number {
  const { store, node } = context;
  const current = currentIndex(context);
  if (!store.hasLocks || asked.wantsStoreIndex) return current;
  if (modifyIndex !== undefined) return Math.max(firstIndex(node), modifyIndex);
  const isPrefix = isList(asked.form);
  const changed = isPrefix ? (store.lastChangeUnder?.(asked.key) ?? current) : store.lastChangeOf(asked.key);
  const known = asked.blocking?.index ?? 0;
  // A wait without a change gives the client's own index back.
  if (known >= Math.max(changed, firstIndex(node)) && known <= current) return known;
  return isPrefix && changed > 0 ? Math.max(firstIndex(node), changed) : current;
}

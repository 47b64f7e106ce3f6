import type { NodeApi } from "../../node/api.ts";
import type { HttpContext } from "../context.ts";
import type { ReadRequest } from "./kv-parameters.ts";
import { isList } from "./kv-parameters.ts";

/** The indexes that replies carry as X-Consul-Index. */

export interface IndexContext extends Pick<HttpContext, "store"> {
  readonly node: Pick<NodeApi, "firstIndex">;
}

/**
 * Returns the index of the last applied write, and at least that of the entry that bootstrapped the cluster, which no write
 * has. It is never 0, because a query with index 0 does not block and a Consul client would poll without a pause.
 *
 * After a restore from a backup it is above all indexes of the old cluster. Blocking reads with an old index then return
 * at once, as they must: their clients may have seen changes that the backup lacks.
 */
export function currentIndex({ store, node }: IndexContext): number {
  return Math.max(node.firstIndex, store.lastChange);
}

/** The store's indexes at the moment of a read. */
export interface ReadIndexes {
  readonly current: number;
  /** The index of the last change to the key or prefix. */
  readonly changed: number;
  /** True if the read was for a single key and that key exists. */
  readonly isPresent: boolean;
}

/** Captures the store's indexes for a read. `modifyIndex` is given if a single key was read and found. */
export function indexesOfRead(
  context: IndexContext,
  { key, form }: ReadRequest,
  modifyIndex?: number,
): ReadIndexes {
  const { store } = context;
  const current = currentIndex(context);
  const isPresent = modifyIndex !== undefined;
  const changed = modifyIndex ?? (isList(form) ? store.lastChangeUnder(key) : store.lastChangeOf(key));
  return { current, changed, isPresent };
}

/**
 * Returns the X-Consul-Index for a read's response, which the client passes to its next blocking read. The data that was
 * read did not change between this index and `indexes.current`, so that read misses no change. Where possible, writes to other keys
 * do not move the index.
 */
export function readIndex({ node }: IndexContext, asked: ReadRequest, indexes: ReadIndexes): number {
  const { current, changed, isPresent } = indexes;
  if (asked.wantsStoreIndex) return current;
  const earliest = Math.max(node.firstIndex, changed);
  if (isPresent) return earliest;
  const known = asked.blocking?.index ?? 0;
  // If a blocking read ends without a change, return the index that the client sent. A newer index would look like a change.
  if (known >= earliest && known <= current) return known;
  return isList(asked.form) && changed > 0 ? earliest : current;
}

import { useEffect, useMemo, useState } from "preact/hooks";
import type { FoundList, ListQuery } from "../keys/follow-list.ts";
import { followList, NOT_READ } from "../keys/follow-list.ts";
import type { Watcher } from "../watcher.ts";

/** The list of `query`, kept up to date. It never returns the items of an earlier query. null: nothing is asked. */
export function useList<Item>(watcher: Watcher, query: ListQuery | null): FoundList<Item> {
  // A query that returns after another one gets a new id.
  const id = useMemo(() => Symbol(), [JSON.stringify(query)]);
  const [found, setFound] = useState<{ readonly id: symbol; readonly list: FoundList<Item> } | null>(null);
  useEffect(
    () => (query === null ? undefined : followList<Item>(watcher, query, (list) => setFound({ id, list }))),
    [id],
  );
  return found?.id === id ? found.list : NOT_READ;
}

import { useEffect, useMemo, useState } from "preact/hooks";
import type { FoundList, ListQuery } from "../keys/follow-list.ts";
import { followList, NOT_READ } from "../keys/follow-list.ts";
import type { Watcher } from "../watcher.ts";

/** Returns the list for `query`, kept up to date, and never the items of an earlier query. A null query requests nothing. */
export function useList<Item>(watcher: Watcher, query: ListQuery | null): FoundList<Item> {
  // Tag each result with an id of its query, so that results of earlier queries are ignored. The id is a new symbol rather
  // than the query's text, so that returning to an earlier query does not show its stale result.
  const id = useMemo(() => Symbol(), [JSON.stringify(query)]);
  const [found, setFound] = useState<{ readonly id: symbol; readonly list: FoundList<Item> } | null>(null);
  useEffect(
    () => (query === null ? undefined : followList<Item>(watcher, query, (list) => setFound({ id, list }))),
    [id],
  );
  return found?.id === id ? found.list : NOT_READ;
}

import type { Watcher } from "../watcher.ts";
import { drafts } from "./drafts.ts";
import { writes } from "./writes.ts";

let known: readonly string[] = [];

/**
 * Returns the key prefixes that the token may read, or null until a node has reported them. If they have narrowed, forgets
 * all drafts and results, so that a token sees nothing that was opened with a wider one.
 */
export function readablePrefixes({ nodes, isEmptyGroup }: Watcher): readonly string[] | null {
  const reports = [...nodes]
    .sort((a, b) => b.answeredAt - a.answeredAt)
    .flatMap(({ report }) => report ?? []);
  if (reports.length === 0 && !isEmptyGroup) return null;
  const prefixes = reports.find(({ readable }) => readable)?.readable ?? [""];
  if (!known.every((prefix) => mayRead(prefixes, prefix))) for (const all of [drafts, writes]) all.clear();
  known = prefixes;
  return prefixes;
}

export function mayRead(prefixes: readonly string[], key: string): boolean {
  return prefixes.some((prefix) => key.startsWith(prefix));
}

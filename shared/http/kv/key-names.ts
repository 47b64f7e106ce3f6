import { compareBytes, encodeKey } from "../../store/keys/keys.ts";
import { nameOf } from "../../store/lists/key-list.ts";
import type { Access } from "../access/access.ts";
import type { StoreReader } from "../context.ts";

/**
 * Yields the names under `prefix` in byte order, starting after `after`, and omits names that the caller may not read. A
 * name is a key, or a key's beginning up to the next `separator`. Yields null for a unit of work that found no name.
 */
export function* readableNames(
  store: StoreReader,
  { permissions }: Access,
  prefix: string,
  separator: string,
  after: string,
): Generator<string | null, void> {
  const all = [...new Set(permissions.read)].sort(compare);
  let last = after;
  for (const permission of all) {
    if (all.some((other) => other !== permission && permission.startsWith(other))) continue;
    const scope = permission.startsWith(prefix) ? permission : prefix;
    const isWithin = after !== "" && after.startsWith(scope);
    if (!scope.startsWith(permission) || (!isWithin && compare(after, scope) > 0)) continue;
    const isOneName = separator !== "" && scope.includes(separator, prefix.length);
    for (const found of namesUnder(store, scope, separator, isWithin ? after : null)) {
      const name = found === null ? last : nameOf(found, prefix, separator);
      yield name === last ? null : name;
      last = name;
      if (isOneName && found !== null) break;
    }
  }
}

function* namesUnder(
  store: StoreReader,
  prefix: string,
  separator: string,
  after: string | null,
): Generator<string | null, void> {
  const list = store.openList(prefix);
  try {
    yield* list.names(separator, after);
  } finally {
    list.close();
  }
}

function compare(a: string, b: string): number {
  return compareBytes(encodeKey(a, true), encodeKey(b, true));
}

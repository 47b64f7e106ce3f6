import type { TableRows } from "../../storage/table-rows.ts";
import { decodeKey } from "../keys/bytes.ts";
import type { KeyState } from "../keys/key-state.ts";
import { isAbsent } from "../keys/key-state.ts";
import { PrefixDeletions } from "../keys/prefix-deletions.ts";
import { readSegment } from "../tables/change-segment.ts";
import { DELETIONS, KEYS, SEGMENTS } from "./state-copies.ts";

type CopiedState = Pick<KeyState, "key" | "revision" | "version">;

export interface KeyColumns {
  readonly keys: readonly string[];
  readonly revisions: readonly number[];
  readonly versions: readonly number[];
}

/**
 * Counts the keys in a copy of the store's tables (state-copies.ts), in two passes. First pass all rows to `noteChanges`,
 * then pass the results of `keysIn` to `count`. Two passes are needed because a copy has the key rows before the changes
 * that override them.
 */
export class CopiedKeys {
  readonly #changed = new Map<string, CopiedState>();
  readonly #deletions = new PrefixDeletions();

  noteChanges(copied: TableRows): void {
    if (copied.table === SEGMENTS.table) {
      for (const changes of column(copied, "changes")) {
        for (const change of readSegment(changes as Uint8Array)) this.#changed.set(change.key, change);
      }
    } else if (copied.table === DELETIONS.table) {
      for (const text of column(copied, "deletions")) {
        for (const [prefix, revision] of JSON.parse(text as string) as [string, number][])
          this.#deletions.add(prefix, revision);
      }
    }
  }

  /** The number of keys that appear in the copy's change log and are not deleted. */
  get changed(): number {
    return [...this.#changed.values()].filter((state) => this.#isPresent(state)).length;
  }

  /** The number of present keys among these rows, without those that `changed` counts. */
  count({ keys, revisions, versions }: KeyColumns): number {
    return keys.filter((key, at) => {
      const state = { key, revision: revisions[at]!, version: versions[at]! };
      return !this.#changed.has(key) && this.#isPresent(state);
    }).length;
  }

  #isPresent(state: CopiedState): boolean {
    return !isAbsent(state) && this.#deletions.of(state) === 0;
  }
}

/** The columns that `CopiedKeys.count` needs. null: the rows belong to another table. */
export function keysIn(copied: TableRows): KeyColumns | null {
  if (copied.table !== KEYS.table) return null;
  return {
    keys: column(copied, "key").map((bytes) => decodeKey(bytes as Uint8Array)),
    revisions: column(copied, "revision") as number[],
    versions: column(copied, "version") as number[],
  };
}

function column({ columns, rows }: TableRows, name: string): unknown[] {
  const at = columns.indexOf(name);
  return rows.map((row) => row[at]);
}

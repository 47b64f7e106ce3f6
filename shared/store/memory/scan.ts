import type { KeyState } from "../key-state.ts";
import { overlay } from "../key-state.ts";
import { compareBytes, endOfPrefix } from "../keys.ts";
import type { RowState } from "../tables/key-row.ts";
import type { KeyTables } from "../tables/key-tables.ts";
import type { PrefixDeletions } from "../tombstones/prefix-deletions.ts";
import type { OpenScan, OpenScans } from "./open-scans.ts";
import { overtakenError } from "./open-scans.ts";

/** A part of the keys under a prefix, in the order of their bytes. */
interface ScanPart<State> {
  readonly states: readonly State[];
  /** The first key after this part. */
  readonly end: Uint8Array;
}

/**
 * The keys under a prefix that were present at `revision`. The parts are read one by one while the caller iterates. `newest`:
 * the states that are newer than the table's, in the order of keys. `choose` selects from the table's states.
 */
export function* readParts<State extends KeyState>(
  tables: KeyTables,
  prefix: Uint8Array,
  revision: number,
  newest: readonly State[],
  choose: (rows: readonly RowState[]) => readonly State[],
): Generator<ScanPart<State>, void> {
  const end = endOfPrefix(prefix);
  let merged = 0;
  for (let from = prefix; compareBytes(from, end) < 0; ) {
    const page = tables.findPage(from, end, revision);
    const first = merged;
    while (merged < newest.length && compareBytes(newest[merged]!.keyBytes, page.end) < 0) merged++;
    yield { states: overlay(choose(page.states), newest.slice(first, merged)), end: page.end };
    from = page.end;
  }
}

/**
 * The keys of a list as they were when it began. Keys may change while it is read. `newest`: the states at the beginning that
 * are newer than the table's. Throws `list-overtaken` if too many keys change meanwhile.
 */
export function* scan(
  tables: KeyTables,
  open: OpenScans,
  own: OpenScan,
  newest: readonly KeyState[],
  deletions: PrefixDeletions,
): Generator<readonly KeyState[], void> {
  const choose = (rows: readonly KeyState[]) => own.statesThen(rows, deletions);
  try {
    for (const part of readParts(tables, own.from, own.revision, newest, choose)) {
      own.from = part.end;
      own.page = part.states;
      yield part.states;
      if (own.isBrokenOff) throw overtakenError();
    }
  } finally {
    open.remove(own);
  }
}

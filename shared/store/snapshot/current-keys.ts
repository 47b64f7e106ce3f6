import { hasCode, RaftLiteError } from "../../errors.ts";
import type { CurrentState } from "../../replica/state-machine/kind.ts";
import type { SqlBinding } from "../../storage/port.ts";
import type { TableRows } from "../../storage/table-rows.ts";
import { valueEntry } from "../keys/key-extra.ts";
import type { KeyState } from "../keys/key-state.ts";
import type { Scan } from "../lists/scan.ts";
import { emptySegment } from "../tables/change-log.ts";
import { keyChecksum } from "../tables/key-row.ts";
import { DELETIONS, KEYS, SEGMENTS, WRITTEN, writtenRows } from "./state-copies.ts";
import { ValueLocations } from "./value-locations.ts";

/**
 * Copies the keys of a new scan, which it closes, and the rows of sessions and locks. The copy's key table is complete, so it
 * needs no change log and no tombstones. The scan ends before any value is read, because values never change in the log.
 */
export function copyCurrentKeys(
  scan: Scan,
  lastChange: number,
  lockRows: readonly TableRows[],
): CurrentState {
  const locations = new ValueLocations();
  function* rows(): Generator<TableRows, void> {
    yield* keyRows(scan, locations);
    scan.close();
    yield { ...SEGMENTS, rows: [emptySegment(lastChange)] };
    yield writtenRows({ segment: 1, forgotten: lastChange });
    yield* lockRows;
  }
  return {
    tables: [...new Set([KEYS, SEGMENTS, DELETIONS, WRITTEN, ...lockRows].map(({ table }) => table))],
    rows: rows(),
    takeValuesUpTo: (index) => locations.takeUpTo(index),
    end: () => scan.close(),
  };
}

function* keyRows(scan: Scan, locations: ValueLocations): Generator<TableRows, void> {
  try {
    for (let page = scan.page(scan.first); page !== null; page = scan.page(page.end)) {
      scan.releaseBefore(page.end);
      for (const state of page.states) locations.add(valueEntry(state), state.valueOffset, state.valueLength);
      yield { ...KEYS, rows: page.states.map(rowOf) };
    }
  } catch (error) {
    if (!hasCode(error, "list-overtaken")) throw error;
    const message = "too many keys changed before the backup reached them: download it faster";
    throw new RaftLiteError("copy-too-slow", message, { status: 503 });
  }
}

function rowOf(state: KeyState): SqlBinding[] {
  const { keyBytes, revision, valueOffset, valueLength, createRevision, version, flags, extra } = state;
  const checksum = keyChecksum({
    keys: keyBytes,
    keyOffset: 0,
    keyLength: keyBytes.length,
    ...{ revision, valueOffset, valueLength, createRevision, version, flags, extra },
  });
  return [keyBytes, revision, valueOffset, valueLength, createRevision, version, flags, checksum, extra];
}

import { nodesOf } from "../shared/raft/configuration.ts";
import type { EntryRow } from "../shared/storage/entry-row.ts";
import { CONFIGURATION_KIND, ENTRY_COLUMNS, entryOf } from "../shared/storage/entry-row.ts";
import type { SqlStorage } from "../shared/storage/port.ts";

const CONFIGURATIONS = `SELECT ${ENTRY_COLUMNS} FROM entries WHERE kind = ? ORDER BY idx`;

/**
 * Whether the node bootstrapped its cluster alone and has never had another member, as after a start without a peer list.
 * A cluster that has shrunk to one node does not count. Nor does a restored cluster, which has no entry 1.
 */
export function hasAlwaysBeenAlone(sql: SqlStorage): boolean {
  const entries = sql.exec<EntryRow>(CONFIGURATIONS, CONFIGURATION_KIND).toArray().map(entryOf);
  return (
    entries[0]?.index === 1 &&
    entries.every(
      ({ configuration }) => configuration!.slots.length === 1 && nodesOf(configuration!).length === 1,
    ) &&
    new Set(entries.map(({ configuration }) => configuration!.slots[0]!.id)).size === 1
  );
}

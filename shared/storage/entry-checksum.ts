import type { EntryKind } from "../raft/types.ts";
import { crc32cOfBody } from "./crc32c.ts";
import type { Payload } from "./entry.ts";
import { rowChecksum } from "./entry-row.ts";

/**
 * Returns the checksum for an entry's fingerprint, by which members detect that their entries differ despite an equal index
 * and term. Members of different releases compare it, so its input must never change. It omits a configuration's body,
 * because each member serializes that itself, and equal configurations could have different bytes.
 */
export function entryChecksum(kind: EntryKind, { origin, schema, bytes }: Payload): number {
  if (kind !== "command") return rowChecksum(kind);
  const head =
    origin === null ? rowChecksum(schema) : rowChecksum(schema, origin.boot, origin.sequence, origin.node);
  return crc32cOfBody(bytes, head);
}

import type { EntryKind } from "../raft/types.ts";
import { crc32cOfBody } from "./crc32c.ts";
import type { Payload } from "./entry.ts";
import { rowChecksum } from "./entry-row.ts";

/**
 * The checksum in an entry's fingerprint. Members compare it across releases, so its input must never change. It omits
 * the body of a configuration, which each member encodes by itself.
 */
export function entryChecksum(kind: EntryKind, { origin, schema, bytes }: Payload): number {
  if (kind !== "command") return rowChecksum(kind);
  const head =
    origin === null ? rowChecksum(schema) : rowChecksum(schema, origin.boot, origin.sequence, origin.node);
  return crc32cOfBody(bytes, head);
}

import type { EntryKind, LogIndex } from "../raft/types.ts";
import { crc32c, crc32cOfBody } from "../storage/crc32c.ts";
import type { LogEntry } from "../storage/entry.ts";
import { bodyOf } from "../storage/entry-row.ts";

/**
 * 32-bit hashes with which the verifier compares the nodes' logs. The log is divided into blocks of `BLOCK_ENTRIES` entries.
 * The hash at an index is a CRC-32C over the entries from the start of its block to that index, including their indexes and
 * terms. Two logs can thus be compared at every index for which both hashes are known. The hash starts over in each block,
 * so a restarted node need only read its last block to continue hashing.
 */

export const BLOCK_ENTRIES = 64;

/**
 * Hashes are kept for this many of the newest entries, so that hashing can continue from the new last entry after a
 * truncation. A truncation hardly ever reaches further back.
 */
const kept = 4096;

const kindNumbers: Readonly<Record<EntryKind, number>> = { noop: 1, configuration: 2, command: 3 };
/** An entry's hashed header: seven numbers, then the id of the node that accepted the command (at most 32 ASCII characters). */
const numberBytes = 7 * 8;
const header = new DataView(new ArrayBuffer(numberBytes + 32));
const headerBytes = new Uint8Array(header.buffer);

/** Index of the first entry of the block that holds `index`. */
export function blockStart(index: LogIndex): LogIndex {
  return index - ((index - 1) % BLOCK_ENTRIES);
}

export function isBlockEnd(index: LogIndex): boolean {
  return index % BLOCK_ENTRIES === 0;
}

/** The hash at every recent index of a log. */
export class ContentHash {
  #last: LogIndex = 0;
  /** The hash at the last entry; null if the block's beginning is not known. */
  #hash: number | null = null;
  /** The hash at `index` is at `index % kept`, for indexes from `#keptFrom` on. */
  readonly #ring = new Uint32Array(kept);
  #keptFrom: LogIndex = 1;

  /** The hash at the last entry, as text; null if it is not known, or the log is empty. */
  get text(): string | null {
    return this.#hash === null ? null : hashText(this.#hash);
  }

  /** Moves the end of the log to `index` without hashing the entries up to there. */
  skipTo(index: LogIndex): void {
    this.#last = index;
    this.#hash = null;
    this.#keptFrom = index + 1;
  }

  append(entry: LogEntry): void {
    const { index } = entry;
    this.#last = index;
    if (index % BLOCK_ENTRIES === 1) this.#hash = 0;
    if (this.#hash === null) {
      this.#keptFrom = index + 1;
      return;
    }
    this.#hash = hashEntry(entry, this.#hash);
    this.#ring[index % kept] = this.#hash;
    this.#keptFrom = Math.max(this.#keptFrom, index - kept + 1);
  }

  /** Removes the entry at `from` and all after it. */
  truncate(from: LogIndex): void {
    const last = from - 1;
    if (last >= this.#last) return;
    this.#last = last;
    this.#hash = last >= this.#keptFrom ? this.#ring[last % kept]! : null;
    this.#keptFrom = Math.min(this.#keptFrom, from);
  }
}

export function hashText(hash: number): string {
  return hash.toString(16).padStart(8, "0");
}

function hashEntry(entry: LogEntry, before: number): number {
  const { origin, schema, time } = entry.data;
  header.setFloat64(0, entry.index, true);
  header.setFloat64(8, entry.term, true);
  header.setFloat64(16, kindNumbers[entry.kind], true);
  header.setFloat64(24, schema, true);
  header.setFloat64(32, time, true);
  header.setFloat64(40, origin?.boot ?? 0, true);
  header.setFloat64(48, origin?.sequence ?? 0, true);
  const node = origin?.node ?? "";
  for (let at = 0; at < node.length; at++) headerBytes[numberBytes + at] = node.charCodeAt(at);
  return crc32cOfBody(bodyOf(entry), crc32c(headerBytes, before, 0, numberBytes + node.length));
}

import { ByteReader, ByteWriter } from "../keys/bytes.ts";

/** The consecutive rows from the key `first` up to the start of the next block. */
export interface KeyBlock {
  readonly first: Uint8Array;
  /** The number of rows in the block, and their total `rowSum`. */
  rows: number;
  sum: number;
  /** The checksum of the block's concatenated keys, or null if a key was added since they were last read. */
  keysChecksum: number | null;
  /** The highest revision among the block's rows. */
  newest: number;
  /** Whether the block has any key that is not deleted; null if unknown. */
  hasPresent: boolean | null;
  /**
   * The index of a prefix deletion that covers the whole block, or 0. If it is above `newest`, later scans can skip the
   * block, although its rows may not be marked as deleted yet. Of several such deletions, the first after `newest` is kept,
   * if known.
   */
  deletedAt: number;
}

const PRESENCE = [null, false, true] as const;

/** Packs blocks into a sixth of their usual memory, for when the node is quiesced. The bytes are never written to disk. */
export function packBlocks(blocks: readonly KeyBlock[]): Uint8Array {
  const writer = new ByteWriter();
  let before: Uint8Array = new Uint8Array(0);
  for (const { first, rows, sum, keysChecksum, newest, hasPresent, deletedAt } of blocks) {
    let shared = 0;
    while (shared < before.length && before[shared] === first[shared]) shared++;
    writer.varint(shared);
    writer.sized(first.subarray(shared));
    for (const number of [rows, sum, (keysChecksum ?? -1) + 1, newest, deletedAt]) writer.varint(number);
    writer.byte(PRESENCE.indexOf(hasPresent));
    before = first;
  }
  // Return a copy, because a view would keep a larger buffer in memory.
  return writer.finish().slice();
}

export function unpackBlocks(bytes: Uint8Array): KeyBlock[] {
  const blocks: KeyBlock[] = [];
  let before = new Uint8Array(0);
  for (const reader = new ByteReader(bytes); !reader.atEnd;) {
    const shared = reader.varint();
    const rest = reader.sized();
    const first = new Uint8Array(shared + rest.length);
    first.set(before.subarray(0, shared));
    first.set(rest, shared);
    const rows = reader.varint();
    const sum = reader.varint();
    const marked = reader.varint();
    const keysChecksum = marked === 0 ? null : marked - 1;
    const newest = reader.varint();
    const deletedAt = reader.varint();
    const hasPresent = PRESENCE[reader.byte()] ?? null;
    blocks.push({ first, rows, sum, keysChecksum, newest, hasPresent, deletedAt });
    before = first;
  }
  return blocks;
}

import { closeSync, openSync, readSync } from "node:fs";

/**
 * SQLite reads its write-ahead log up to the first frame with a wrong checksum, and drops the rest without an error. That is
 * right after a power failure, which leaves such a frame at the end. After a flipped bit it would lose all later writes.
 * The number of transactions behind the frame distinguishes the two cases: few can follow a frame that was never synced.
 *
 * The format: sqlite.org/fileformat2.html#the_write_ahead_log.
 */

/** The maximum number of transactions that may be written but not yet synced (write-ahead-log.ts). */
export const MAX_UNSYNCED = 4;
/**
 * If this many transactions follow a frame with a bad checksum, the cause is corruption and not a power failure. One power
 * failure can leave at most `MAX_UNSYNCED` transactions there. The number is doubled, because frames from an earlier power
 * failure may follow too.
 */
const PROVES_DAMAGE = 2 * MAX_UNSYNCED;

export const HEADER_BYTES = 32;
export const FRAME_HEADER_BYTES = 24;
/** The magic number of a log whose checksums use big-endian words, as its lowest bit indicates. */
const BIG_ENDIAN_MAGIC = 0x377f0683;

type WalChecksum = readonly [number, number];

/**
 * Describes where the log at `path` is damaged, or returns null if it is intact or missing. The log must not be written
 * meanwhile.
 */
export function findLogDamage(path: string): string | null {
  let fd: number;
  try {
    fd = openSync(path, "r");
  } catch (error) {
    if ((error as { code?: unknown }).code === "ENOENT") return null;
    throw error;
  }
  try {
    return findDamage((into, at) => readSync(fd, into, 0, into.length, at) === into.length);
  } finally {
    closeSync(fd);
  }
}

/**
 * Describes the damage in a write-ahead log, or returns null. `read` fills a buffer from a file position, and returns false
 * if the file is too short.
 */
function findDamage(read: (into: Buffer, at: number) => boolean): string | null {
  const header = Buffer.alloc(HEADER_BYTES);
  // There is nothing to check if the header is missing or zeroed. A checkpoint zeroes it after copying the whole write-ahead
  // log into the database.
  if (!read(header, 0) || header.every((byte) => byte === 0)) return null;
  const isBigEndian = header.readUInt32BE(0) === BIG_ENDIAN_MAGIC;
  let sum = add([0, 0], header.subarray(0, 24), isBigEndian);
  if (!isSum(sum, header, 24)) return "the header of its write-ahead log does not match its checksum";

  const frame = Buffer.alloc(FRAME_HEADER_BYTES + header.readUInt32BE(8));
  let damagedAt = 0;
  let transactionsBehind = 0;
  for (let at = HEADER_BYTES; read(frame, at); at += frame.length) {
    const isOfThisLog = frame.compare(header, 16, 24, 8, 16) === 0;
    if (isOfThisLog) sum = add(add(sum, frame.subarray(0, 8), isBigEndian), frame.subarray(24), isBigEndian);
    if (!isOfThisLog || !isSum(sum, frame, 16)) damagedAt ||= at;
    else if (damagedAt > 0 && frame.readUInt32BE(4) > 0) transactionsBehind++;
    if (transactionsBehind === PROVES_DAMAGE)
      return `its write-ahead log has a checksum mismatch at byte ${damagedAt}, followed by more data`;
    // Checksums are chained from frame to frame. Continue from the stored checksum, not the computed one, so that the intact
    // frames after a damaged frame still verify.
    sum = [frame.readUInt32BE(16), frame.readUInt32BE(20)];
  }
  return null;
}

function add([before, beforeThat]: WalChecksum, bytes: Buffer, isBigEndian: boolean): WalChecksum {
  const words = new DataView(bytes.buffer, bytes.byteOffset, bytes.length);
  const isLittleEndian = !isBigEndian;
  let first = before | 0;
  let second = beforeThat | 0;
  for (let at = 0; at < bytes.length; at += 8) {
    first = (first + words.getInt32(at, isLittleEndian) + second) | 0;
    second = (second + words.getInt32(at + 4, isLittleEndian) + first) | 0;
  }
  return [first >>> 0, second >>> 0];
}

function isSum([first, second]: WalChecksum, bytes: Buffer, at: number): boolean {
  return bytes.readUInt32BE(at) === first && bytes.readUInt32BE(at + 4) === second;
}

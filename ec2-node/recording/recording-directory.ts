import { mkdir, open, readdir, stat, unlink } from "node:fs/promises";
import { dirname, join } from "node:path";
import type { Position } from "../../shared/recording/record-line.ts";
import { placeOf } from "../../shared/recording/record-line.ts";
import { parseSegmentFileName, segmentFileName, shortStore } from "../../shared/recording/segment-name.ts";

/**
 * How many bytes at the end of a recording file are searched for its last complete line. The value exceeds a file's normal
 * size, because a power failure may leave a long tail without any complete line.
 */
const TAIL_BYTES = 1 << 23;
/**
 * The maximum number of recording files. A size limit alone is not enough, because each start of the node creates a file,
 * however small.
 */
const MAX_FILES = 256;
const NEWLINE = 0x0a;

/** The directory with the recording of one node; other files may lie there too. Nothing here blocks the event loop. */
export class RecordingDirectory {
  readonly #path: string;
  readonly #node: string;
  readonly #store: string;

  constructor(path: string, node: string, store: string) {
    this.#path = path;
    this.#node = node;
    this.#store = store;
  }

  fileOf(segment: number): string {
    return join(this.#path, segmentFileName(this.#node, this.#store, segment));
  }

  /** Returns the position of the next record, which is after the last complete line. Creates the directory if it is missing. */
  async position(): Promise<Position> {
    await makeMissing(this.#path);
    const segments = await this.#segments();
    const segment = segments.at(-1) ?? 0;
    for (const each of segments.reverse()) {
      const place = await this.#lastPlace(each);
      if (place !== null) return { segment, seq: place.seq + 1, crc: place.crc };
    }
    return { segment, seq: 0, crc: null };
  }

  /**
   * Deletes the oldest files until the total size is at most `bytes`. The newest file is never deleted. Returns the
   * remaining size.
   */
  async prune(bytes: number): Promise<number> {
    const segments = await this.#segments();
    const sizes = await Promise.all(segments.map(async (segment) => (await stat(this.fileOf(segment))).size));
    let total = sizes.reduce((sum, size) => sum + size, 0);
    for (const [at, segment] of segments.slice(0, -1).entries()) {
      if (total <= bytes && segments.length - at <= MAX_FILES) break;
      await unlink(this.fileOf(segment));
      total -= sizes[at]!;
    }
    return total;
  }

  /** Returns the numbers of this recording's files, in ascending order. */
  async #segments(): Promise<number[]> {
    const names = await readdir(this.#path);
    return names
      .map(parseSegmentFileName)
      .filter((name) => name?.node === this.#node && name.store === shortStore(this.#store))
      .map((name) => name!.segment)
      .sort((a, b) => a - b);
  }

  /** Returns the sequence number and checksum of the file's last complete line, or null if it has none. */
  async #lastPlace(segment: number): Promise<{ seq: number; crc: string } | null> {
    const file = await open(this.fileOf(segment), "r");
    try {
      const { size } = await file.stat();
      const length = Math.min(size, TAIL_BYTES);
      const { buffer } = await file.read(Buffer.alloc(length), 0, length, size - length);
      const end = buffer.lastIndexOf(NEWLINE);
      if (end <= 0) return null;
      const start = buffer.lastIndexOf(NEWLINE, end - 1) + 1;
      return placeOf(buffer.subarray(start, end));
    } finally {
      await file.close();
    }
  }
}

/**
 * Creates the directory and its parents, without `recursive` (see make-directory.ts). It ignores errors: the first use
 * of the directory reports them.
 */
async function makeMissing(directory: string): Promise<void> {
  try {
    await mkdir(directory, { mode: 0o700 });
  } catch (error) {
    const parent = dirname(directory);
    if ((error as NodeJS.ErrnoException).code !== "ENOENT" || parent === directory) return;
    await makeMissing(parent);
    await mkdir(directory, { mode: 0o700 }).catch(() => {});
  }
}

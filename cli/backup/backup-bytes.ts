import { pipeline, Readable } from "node:stream";
import { createGunzip } from "node:zlib";

/** Unpacks a backup in gzip, and recognises other kinds of files that users give as a backup by mistake. */

export type Parts = AsyncIterable<Uint8Array> | Iterable<Uint8Array>;

/** Enough bytes to reach the magic number of a tar archive. */
const HEAD_BYTES = 262;
const GZIP = Buffer.from([0x1f, 0x8b, 0x08]);

/** File types that are not backups: how each begins (read as Latin-1), and the error text for it. */
const OTHER_FILES: readonly (readonly [mark: string | RegExp, what: string])[] = [
  ["\x28\xb5\x2f\xfd", "it is compressed with zstd. Decompress it with zstd -d"],
  ["\xfd7zXZ", "it is compressed with xz. Decompress it with xz -d"],
  ["BZh", "it is compressed with bzip2. Decompress it with bzip2 -d"],
  ["\x1f\x8b\x08", "it was gzipped twice. Decompress it once with gunzip"],
  ["PK\x03\x04", "it is a zip archive. Extract the backup from it"],
  [/^.{257}ustar/s, "it is a tar archive. Extract the backup from it"],
  ["SQLite format 3", "it is a database. Back up its directory with backup --data-dir"],
  [
    /^(\xff\xfe|\xfe\xff)/,
    "it is UTF-16 text, as written by PowerShell's >. Run the backup again with a file name",
  ],
  [/^(\xef\xbb\xbf)?\s*\[\s*[{\]]/, "it is a JSON array. To load exported keys, use kv import"],
  [
    /^\s*(\{\s*"|<[!a-z])/i,
    "it is JSON or HTML, possibly an error saved by curl without -f. Open it to see the cause",
  ],
];

/** The bytes of a backup, unpacked if they come in gzip. Iterate it once. It throws zlib's errors, whose codes begin with Z_. */
export class BackupBytes implements AsyncIterable<Uint8Array> {
  readonly #parts: Parts;
  #head: Buffer = Buffer.alloc(0);

  constructor(parts: Parts) {
    this.#parts = parts;
  }

  /** If the bytes begin like another known file type: a message that names the type and says what to do. */
  get otherKind(): string | undefined {
    const head = this.#head.toString("latin1");
    if (head === "") return "it is empty";
    return OTHER_FILES.find(([mark]) =>
      typeof mark === "string" ? head.startsWith(mark) : mark.test(head),
    )?.[1];
  }

  async *[Symbol.asyncIterator](): AsyncGenerator<Uint8Array, void> {
    for await (const part of withLongHead(unpacked(withLongHead(this.#parts)))) {
      if (this.#head.length === 0) this.#head = Buffer.from(part.subarray(0, HEAD_BYTES));
      yield part;
    }
  }
}

async function* unpacked(parts: AsyncGenerator<Uint8Array, void>): AsyncGenerator<Uint8Array, void> {
  try {
    const { value: first } = await parts.next();
    if (first === undefined) return;
    const all = (async function* () {
      yield first;
      yield* parts;
    })();
    // The callback ignores errors, because the stream that `pipeline` returns throws both read errors and gunzip errors.
    yield* GZIP.equals(first.subarray(0, GZIP.length))
      ? pipeline(Readable.from(all, { objectMode: false }), createGunzip(), () => undefined)
      : all;
  } finally {
    // Not awaited: a pending read from a pipe must not delay the error for an invalid backup.
    parts.return().catch(() => undefined);
  }
}

/**
 * Yields the same bytes, but buffers the first part to at least HEAD_BYTES, unless the input is shorter. The file type is
 * detected from the first part, and a pipe may deliver only one byte at first.
 */
async function* withLongHead(parts: Parts): AsyncGenerator<Uint8Array, void> {
  let head: Uint8Array | null = new Uint8Array();
  for await (const part of parts) {
    if (head === null) yield part;
    else head = Buffer.concat([head, part]);
    if (head === null || head.length < HEAD_BYTES) continue;
    yield head;
    head = null;
  }
  if (head !== null && head.length > 0) yield head;
}

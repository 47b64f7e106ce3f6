import { pipeline, Readable } from "node:stream";
import { createGunzip } from "node:zlib";

export type Parts = AsyncIterable<Uint8Array> | Iterable<Uint8Array>;

/** Enough bytes to tell gzip, a backup and text apart. */
export const HEAD_BYTES = 16;
const GZIP = Buffer.from([0x1f, 0x8b, 0x08]);

/** Yields the bytes of a backup or an export, unpacked if they come in gzip. Throws zlib's errors, whose codes begin with Z_. */
export function unpacked(parts: Parts): AsyncGenerator<Uint8Array, void> {
  return withLongHead(gunzipped(withLongHead(parts)));
}

async function* gunzipped(parts: AsyncGenerator<Uint8Array, void>): AsyncGenerator<Uint8Array, void> {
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

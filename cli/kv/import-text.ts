import { encodingOf } from "../../shared/util/decode-text.ts";
import type { Parts } from "../backup/backup-bytes.ts";
import { HEAD_BYTES, unpacked } from "../backup/backup-bytes.ts";

/** The file has bytes that its encoding does not allow. The message is the encoding's name. */
export class BadEncoding extends Error {
  /** The text that was read from the invalid bytes on, with U+FFFD in their place. */
  readonly rest: string;

  constructor(encoding: string, rest: string) {
    super(encoding === "utf-8" ? "UTF-8" : "UTF-16");
    this.rest = rest;
  }
}

/**
 * Yields the text of an import file, which may be gzipped. Before it throws BadEncoding, it yields the text up to the invalid
 * bytes, so that the caller knows their place.
 */
export async function* importText(parts: Parts): AsyncGenerator<string, void> {
  let decoders: { readonly strict: TextDecoder; readonly lenient: TextDecoder } | undefined;
  function* decode(bytes?: Uint8Array): Generator<string, void> {
    if (decoders === undefined) return;
    const options = { stream: bytes !== undefined };
    const text = decoders.lenient.decode(bytes, options);
    try {
      decoders.strict.decode(bytes, options);
    } catch {
      const at = text.indexOf("\ufffd");
      yield text.slice(0, at);
      throw new BadEncoding(decoders.strict.encoding, text.slice(at));
    }
    yield text;
  }
  try {
    for await (const bytes of unpacked(parts)) {
      if (decoders === undefined) {
        checkHead(Buffer.from(bytes.subarray(0, HEAD_BYTES)));
        const encoding = encodingOf(bytes);
        decoders = { strict: new TextDecoder(encoding, { fatal: true }), lenient: new TextDecoder(encoding) };
      }
      yield* decode(bytes);
    }
  } catch (error) {
    const { code, message } = error as NodeJS.ErrnoException;
    throw code?.startsWith("Z_") ? new Error(`gzip decompression failed (${message})`) : error;
  }
  yield* decode();
}

/** Throws if the file does not begin like text. */
function checkHead(head: Buffer): void {
  // A backup begins with 13 bytes of binary framing and a JSON object (frames.ts). Byte 8, the frame's kind, is zero.
  if (head[8] === 0 && head.toString("latin1", 13, 15) === '{"')
    throw new Error("it is a backup; pipe `kv export --from FILE` into `kv import -`");
  if (encodingOf(head) === "utf-8" && head.includes(0))
    throw new Error("it is not UTF-8 or UTF-16 text with a byte order mark; save it as UTF-8");
}

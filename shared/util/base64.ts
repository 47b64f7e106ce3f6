/**
 * Base64 (RFC 4648, section 4), strict and padded, on the runtime's own codecs. Node 24, which runs on EC2, and older browsers
 * lack the methods of Uint8Array. `@exodus/bytes` would choose the codec for us, but adds 2.4 kB, gzipped, to a user's bundle:
 * 7 % of the client, and 29 % of `defineStateMachine`.
 */

/** The codecs that a runtime may have besides `atob` and `btoa`. */
interface Runtime {
  readonly Uint8Array: {
    readonly prototype: { toBase64?(this: Uint8Array): string };
    fromBase64?(text: string): Uint8Array;
  };
  readonly Buffer?: {
    from(buffer: ArrayBufferLike, offset: number, length: number): { toString(encoding: "base64"): string };
  };
}

const runtime = globalThis as unknown as Runtime;
const encode = runtime.Uint8Array.prototype.toBase64;
const decode = runtime.Uint8Array.fromBase64 ?? decodeWithAtob;

export function toBase64(bytes: Uint8Array): string {
  return (
    encode?.call(bytes) ??
    runtime.Buffer?.from(bytes.buffer, bytes.byteOffset, bytes.byteLength).toString("base64") ??
    btoa(Array.from(bytes, (byte) => String.fromCharCode(byte)).join(""))
  );
}

/** Decodes base64. Returns null if `text` is invalid. */
export function fromBase64(text: string): Uint8Array | null {
  const padding = text.endsWith("==") ? 2 : text.endsWith("=") ? 1 : 0;
  try {
    const bytes = decode(text);
    // Both decoders allow whitespace and missing padding. With either, the lengths do not match.
    return (bytes.length + padding) * 4 === text.length * 3 ? bytes : null;
  } catch {
    return null;
  }
}

/** Decodes a client's base64, which may have line breaks: the encoders of Ruby and of coreutils insert them. */
export function fromWrappedBase64(text: string): Uint8Array | null {
  return fromBase64(text) ?? fromBase64(text.replace(/[\r\n]/g, ""));
}

function decodeWithAtob(text: string): Uint8Array {
  const binary = atob(text);
  const bytes = new Uint8Array(binary.length);
  for (let at = 0; at < bytes.length; at++) bytes[at] = binary.charCodeAt(at);
  return bytes;
}

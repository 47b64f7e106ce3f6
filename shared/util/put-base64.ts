const ALPHABET = "ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789+/";
const PADDING = "=".charCodeAt(0);

/** The two characters for each twelve bits, the first in the high byte. */
const PAIRS = new Uint16Array(4096).map(
  (_, bits) => (ALPHABET.charCodeAt(bits >> 6) << 8) | ALPHABET.charCodeAt(bits & 63),
);

/**
 * Writes the base64 of `bytes` into `text` from position `at`, and returns the position after it. For short values this is
 * faster than `toBase64`, because it creates no string.
 */
export function putBase64(text: DataView, at: number, bytes: Uint8Array): number {
  const { length } = bytes;
  let from = 0;
  let to = at;
  for (; from + 2 < length; from += 3, to += 4) {
    const group = (bytes[from]! << 16) | (bytes[from + 1]! << 8) | bytes[from + 2]!;
    text.setInt32(to, (PAIRS[group >> 12]! << 16) | PAIRS[group & 0xfff]!);
  }
  if (from === length) return to;
  const hasTwo = from + 1 < length;
  const group = (bytes[from]! << 16) | (hasTwo ? bytes[from + 1]! << 8 : 0);
  text.setUint16(to, PAIRS[group >> 12]!);
  text.setUint8(to + 2, hasTwo ? PAIRS[group & 0xfff]! >> 8 : PADDING);
  text.setUint8(to + 3, PADDING);
  return to + 4;
}

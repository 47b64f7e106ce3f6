/**
 * CRC-32 as in gzip. Node, Deno and Bun compute it natively, several times faster than the stored rows' CRC-32C in
 * JavaScript. Browsers, and Workers without `nodejs_compat`, have no such function.
 */

type Crc32 = (bytes: Uint8Array, before: number) => number;

const { process } = globalThis as {
  process?: { getBuiltinModule?(id: string): { crc32?: Crc32 } | undefined };
};

const POLYNOMIAL = 0xedb88320;
const REMAINDERS = Int32Array.from({ length: 256 }, (_, byte) => {
  let remainder = byte;
  for (let bit = 0; bit < 8; bit++) remainder = (remainder >>> 1) ^ (remainder & 1 ? POLYNOMIAL : 0);
  return remainder;
});

/** @internal for tests */
export function portableCrc32(bytes: Uint8Array, before: number): number {
  let crc = ~before;
  for (let at = 0; at < bytes.length; at++) crc = (crc >>> 8) ^ REMAINDERS[(crc ^ bytes[at]!) & 0xff]!;
  return ~crc >>> 0;
}

/** Returns the checksum as an unsigned number. `before` is the checksum of the preceding bytes, or 0. */
export const crc32: Crc32 = process?.getBuiltinModule?.("node:zlib")?.crc32 ?? portableCrc32;

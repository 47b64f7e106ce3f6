/**
 * A client-defined number stored with a value, from 0 to 2^64-1. Above 2^53-1, `exactFlags` holds its decimal digits and
 * `flags` is 0.
 */
export interface Flags {
  readonly flags: number;
  readonly exactFlags?: string | undefined;
}

export const FLAGS_RANGE = "a whole number from 0 to 2^64-1";

/** Parses decimal digits. Returns null if they are not in FLAGS_RANGE. */
export function parseFlags(digits: string): Flags | null {
  if (digits === "0") return { flags: 0 };
  if (!/^\d{1,20}$/.test(digits)) return null;
  if (Number.isSafeInteger(Number(digits))) return { flags: Number(digits) };
  return BigInt(digits) < 2n ** 64n ? { flags: 0, exactFlags: String(BigInt(digits)) } : null;
}

export function flagsText({ flags, exactFlags }: Flags): string {
  return exactFlags ?? String(flags);
}

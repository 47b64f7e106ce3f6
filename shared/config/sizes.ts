import { sizeText } from "../text/size-text.ts";
import { usageError } from "./usage-error.ts";

/** The smallest allowed quota, five times the size of an empty node's tables. */
export const MIN_QUOTA_BYTES = 1_000_000;

const PREFIXES = ["", "k", "m", "g", "t"];

/**
 * Reads a number of bytes as people write it: 10GB, 512MiB, 1.5 GB or 2000000. Throws a usage error for any other text, and
 * for a size out of range.
 */
export function readSize(name: string, text: string, min: number, max = Number.MAX_SAFE_INTEGER): number {
  const [, number, prefix = "", binary] = /^(\d{1,15}(?:\.\d{1,3})?) ?(?:([kmgt])(i?))?b?$/i.exec(text) ?? [];
  if (number === undefined)
    throw usageError(
      `${name}: "${text}" is not a valid size; use a value such as 10GB, 512MiB, or a number of bytes`,
    );
  const bytes = Math.floor(Number(number) * (binary ? 1024 : 1000) ** PREFIXES.indexOf(prefix.toLowerCase()));
  if (bytes >= min && bytes <= max) return bytes;
  throw usageError(
    `${name}: "${text}" is out of range; it must be between ${sizeText(min)} and ${sizeText(max)}`,
  );
}

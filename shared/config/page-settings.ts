import { listItems, wrongItem } from "./lists.ts";
import { usageError } from "./usage-error.ts";

/**
 * Parses the browser settings: the origins that may send requests to a node, and the host names under which browsers may
 * reach it.
 */

const ORIGIN = /^([a-z][a-z0-9+.-]*):\/\/([\p{L}\p{M}\p{N}._-]+|\[[\da-f:.]+\])(:\d{1,5})?\/?$/iu;
const NAME = /^[\p{L}\p{M}\p{N}._-]+$/u;

/**
 * Parses origins separated by commas or spaces, and normalises them to the form that browsers send. Throws a usage error
 * that names the setting `name` and the invalid item.
 */
export function readOrigins(name: string, texts: readonly string[]): string[] {
  return pieces(name, texts, "https://tools.example").map((piece) => {
    if (ORIGIN.test(piece) && URL.canParse(piece)) {
      const { origin } = new URL(piece);
      // For schemes such as chrome-extension, `URL.origin` is "null" although browsers send a real origin. So the given text
      // is used.
      return origin === "null" ? piece.toLowerCase().replace(/\/$/, "") : origin;
    }
    const why = /^(\*|null)$/i.test(piece) ? "would allow requests from any site" : "is not a valid origin";
    throw wrongItem(name, piece, `${why}; specify the scheme, host and port, as in http://localhost:3000`);
  });
}

/** Parses host names separated by commas or spaces. Throws a usage error for an invalid name. */
export function readHostNames(name: string, texts: readonly string[]): string[] {
  return pieces(name, texts, "raft.example").map((piece) => {
    if (NAME.test(piece) && URL.canParse(`http://${piece}`)) return new URL(`http://${piece}`).hostname;
    throw wrongItem(name, piece, "is not a valid host name; omit the scheme and port, as in raft.example");
  });
}

function pieces(name: string, texts: readonly string[], example: string): string[] {
  const found = listItems(texts);
  if (texts.length > 0 && found.length === 0)
    throw usageError(`${name} is empty; specify a value such as ${example}`);
  return [...new Set(found)];
}

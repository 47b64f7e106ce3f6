import { printable } from "../../text/printable.ts";

/** A client's text is cut after this many code units. */
const LIMIT = 64;

/** A client's text for use in a message: in quotes, shortened, and safe to print. */
export function quote(text: string): string {
  // Cutting the text may split a surrogate pair. That is harmless, because `JSON.stringify` escapes the remaining half.
  return printable(JSON.stringify(text.length > LIMIT ? `${text.slice(0, LIMIT)}…` : text));
}

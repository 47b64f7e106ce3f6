import { printable } from "../text/printable.ts";
import { usageError } from "./usage-error.ts";

/** Splits texts into items at commas and whitespace. */
export function listItems(texts: readonly string[]): string[] {
  return texts.flatMap((text) => text.split(/[\s,]+/)).filter((item) => item !== "");
}

/** The usage error for one item of the setting `name`. */
export function wrongItem(name: string, item: string, why: string): Error {
  const shown = item.length > 100 ? `${item.slice(0, 100)}…` : item;
  return usageError(printable(`${name}: "${shown}" ${why}`));
}

import { printable } from "../../../shared/printable.ts";

/** What a judged program has said stays text, in HTML and SVG. */
export function escapeHtml(text: string): string {
  return printable(text).replaceAll("&", "&amp;").replaceAll("<", "&lt;").replaceAll(">", "&gt;");
}

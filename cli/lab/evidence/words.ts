import { printable } from "../../../shared/text/printable.ts";
import type { LabEntry } from "./entry.ts";
import type { Sample } from "./status.ts";

/** Formats a time on the lab's clock, such as "1.5 s". */
export function seconds(ms: number): string {
  return `${(ms / 1000).toFixed(1)} s`;
}

export function shortened(text: string, length: number): string {
  return text.length > length ? `${text.slice(0, length - 1).toWellFormed()}…` : text;
}

/** Keeps the output of the program under test from being read as HTML or SVG. */
export function escapeHtml(text: string): string {
  return printable(text)
    .replaceAll("&", "&amp;")
    .replaceAll("<", "&lt;")
    .replaceAll(">", "&gt;")
    .replaceAll('"', "&quot;");
}

export function inTerm(term: number | null): string {
  return term === null ? "" : ` in term ${term}`;
}

export function entryText({ term, cmd }: LabEntry): string {
  return shortened(cmd, 60) + (term === null ? "" : ` (term ${term})`);
}

export function logText(log: readonly LabEntry[]): string {
  return `[${log.length > 12 ? "…, " : ""}${log.slice(-12).map(entryText).join(", ")}]`;
}

export function rolesText(samples: readonly Sample[]): string {
  return samples.map(({ id, role, term }) => `${id} is ${role}${inTerm(term)}`).join(", ");
}

/** Returns a self-contained HTML page. `parts` are HTML. */
export function htmlPage(title: string, style: string, parts: readonly string[]): string {
  return `<!doctype html>
<html lang="en">
<meta charset="utf-8">
<meta name="viewport" content="width=device-width, initial-scale=1">
<title>${escapeHtml(title)}</title>
<style>${style}</style>
${parts.join("\n")}
</html>
`;
}

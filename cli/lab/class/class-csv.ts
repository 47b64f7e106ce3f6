import type { ClassRow } from "./class-result.ts";

const HEAD = ["submission", "verdict", "faults", "codes", "report", "rules", "doubt"];

const FORMULA = /^\s*[=+\-@＝＋－＠]|^[\t\r\n]|^#[A-Z]+[!?]$/;
/** Numbers that a spreadsheet displays unchanged, such as student ids. */
const WHOLE_NUMBER = /^(0|[1-9]\d{0,10})$/;
const MONTH =
  "jan(uary)?|feb(ruary)?|mar(ch)?|apr(il)?|may|june?|july?|aug(ust)?|sep(t|tember)?|oct(ober)?|nov(ember)?|dec(ember)?";
const NUMBER_OR_DATE = new RegExp(
  String.raw`^(?=.*\d)([\d\s.,:%()+\-\p{Sc}]|(?<=[\d.])[et](?=[\d+-])|${MONTH}|(?<=\d ?)[ap]m$)+$|^(true|false)$`,
  "iu",
);

/**
 * Formats the results as CSV (RFC 4180) in UTF-8. The byte order mark is omitted, because most programs would read it as
 * part of the first heading.
 */
export function classCsv(rows: readonly ClassRow[]): string {
  return table(rows, ",");
}

/**
 * Returns the table as tab-separated UTF-16, for Excel. Excel would garble the ordinary CSV of `classCsv`: it decodes that
 * in the system's code page, and in many countries expects semicolons.
 */
export function excelCsv(rows: readonly ClassRow[]): Buffer {
  return Buffer.from(`\ufeff${table(rows, "\t")}`, "utf16le");
}

/** Formats the table. It omits times and evidence, so that two runs with the same verdicts produce the same file. */
function table(rows: readonly ClassRow[], separator: string): string {
  const lines = rows.map(({ submission, verdict, faults, codes, report, rules, doubt }) => [
    asText(submission),
    verdict,
    String(faults),
    codes.join(" "),
    report === null ? "" : `./${report}`,
    rules.join(" "),
    doubt ?? "",
  ]);
  return [HEAD, ...lines].map((cells) => `${cells.map(field).join(separator)}\r\n`).join("");
}

/** Prefixes an apostrophe if a spreadsheet would evaluate or convert the cell. Quotes do not prevent that. */
function asText(name: string): string {
  return FORMULA.test(name) || (NUMBER_OR_DATE.test(name) && !WHOLE_NUMBER.test(name)) ? `'${name}` : name;
}

/** `csv-stringify` would add 18 kB to the package instead of this line, and its `escape_formulas` misses names such as `007`. */
function field(text: string): string {
  return /[",;\t\r\n]|^ | $/.test(text) ? `"${text.replaceAll('"', '""')}"` : text;
}

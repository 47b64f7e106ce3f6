import { existsSync } from "node:fs";
import { isAbsolute } from "node:path";
import { usageError } from "../../../shared/config/usage-error.ts";
import { quoted, quotedForWindows } from "../../support/terminal/shell-text.ts";
import { EXAMPLE_TEMPLATE } from "../harness/template.ts";

const PLACEHOLDER = /(?<!\$)\{submission\}/g;
const EXAMPLE = EXAMPLE_TEMPLATE.replace("node.py", "{submission}/node.py");

/** Returns the `--cmd` template. Throws a usage error unless it contains {submission}. */
export function classTemplate(template: string | undefined): string {
  if (template !== undefined && template.search(PLACEHOLDER) >= 0) return template;
  throw usageError(`--each requires a --cmd that contains {submission}, for example "${EXAMPLE}"`);
}

/** Substitutes `path` for {submission}, escaped for the shell, even if the placeholder is inside quotes. */
export function withSubmission(template: string, path: string, platform = process.platform): string {
  const write = platform === "win32" ? forCmd : forPosix;
  return template.replace(PLACEHOLDER, (_, at: number) => write(path, template.slice(0, at)));
}

/**
 * Rewrites `{id}` in a path as `{'id'}`, so that the lab does not mistake it for a placeholder. The shell removes the quotes
 * again.
 */
function withoutPlaceholders(word: string, quote: string): string {
  return word.replace(/\{([a-z-]+)\}/g, `{${quote}$1${quote}}`);
}

function forPosix(path: string, before: string): string {
  const quote = openQuote(before);
  return quote + withoutPlaceholders(quoted(path), "'") + quote;
}

/** The quote that is open at the end of `text`, if any. Quoting begins again within `$(…)` and backticks. */
function openQuote(text: string): string {
  const open: string[] = [];
  for (let at = 0; at < text.length; at++) {
    const [sign, inner] = [text[at]!, open.at(-1)];
    if (sign === inner) open.pop();
    else if (inner === "'") continue;
    else if (sign === "\\") at++;
    else if (sign === "(" && (inner !== '"' || text[at - 1] === "$")) open.push(")");
    else if (sign === "`" || (inner !== '"' && `"'`.includes(sign))) open.push(sign);
  }
  return open.at(-1)?.match(/["']/)?.[0] ?? "";
}

function forCmd(path: string, before: string): string {
  const word = withoutPlaceholders(quotedForWindows(path), '"');
  const isInQuotes = before.split('"').length % 2 === 0;
  if (!isInQuotes || word === path) return word;
  // The placeholder is inside quotes, so close them before the quoted path and reopen them after it. Drop a resulting `""`
  // at either end, because Windows programs read it as a literal quote.
  return `"${word}"`.replace(/^""|""$/g, "");
}

/** The first word of the template that needs the current directory, such as `./run.sh` or `>>log`. */
export function localWord(template: string): string | undefined {
  const named = /\$\{?PWD\b\}?|\$\(pwd\)|`pwd`|%CD%/i.exec(template)?.[0];
  const words = template.matchAll(/(>\s*)?(?:"([^"]+)"|'([^']+)'|([^\s"'=;&|<>()]+))/g);
  for (const [, redirection, ...forms] of words) {
    const word = forms.join("");
    if (isAbsolute(word) || /^(\{(submission|dir)\}|[$%~]|(nul|\.)$)/i.test(word)) continue;
    // Also check each part of a quoted word, because it may be a whole command, as for `sh -c`.
    if (redirection || [word, ...word.split(/\s+/)].some((path) => !isAbsolute(path) && existsSync(path)))
      return word;
  }
  return named;
}

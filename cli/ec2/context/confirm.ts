import { createInterface } from "node:readline/promises";
import type { Readable, Writable } from "node:stream";
import { usageError } from "../../../shared/config/usage-error.ts";
import { printable } from "../../../shared/text/printable.ts";

/**
 * Asks a yes/no question at the terminal. Only "y" and "yes" mean yes; CTRL+C and the end of input mean no. If the input is
 * not a terminal, throws a usage error that suggests `--yes`. The question goes to stderr, because stdout may be a file.
 */
export async function confirm(
  question: string,
  input: Readable & { readonly isTTY?: boolean } = process.stdin,
  output: Writable = process.stderr,
): Promise<boolean> {
  if (!input.isTTY) throw usageError(`cannot prompt "${printable(question)}" without a terminal: pass --yes`);
  const lines = createInterface({ input, output, terminal: true });
  const ended = new AbortController();
  lines.once("SIGINT", () => ended.abort());
  lines.once("close", () => ended.abort());
  try {
    const answer = await lines
      .question(`${printable(question)} [y/N] `, { signal: ended.signal })
      .catch(() => "no");
    return /^y(es)?$/i.test(answer.trim());
  } finally {
    lines.close();
  }
}

import { readFileSync, writeFileSync } from "node:fs";
import { CoreHarness } from "./harness.ts";

/**
 * Runs a script. Each command has its own line, with its output indented below it. `quietly` before a command hides the
 * output, and `#` starts a comment. The commands are defined in harness.ts. UPDATE_SCRIPTS=1 writes the actual output into
 * the files.
 */
export function runScript(path: string): { readonly expected: string; readonly actual: string } {
  const expected = readFileSync(path, "utf8");
  const harness = new CoreHarness();
  const actual: string[] = [];
  for (const line of expected.trimEnd().split("\n")) {
    if (line.startsWith("  ")) continue;
    actual.push(line);
    const command = line.replace(/#.*/, "").trim();
    if (command === "") continue;
    const quiet = command.startsWith("quietly ");
    try {
      const came = harness.perform(command.replace(/^quietly /, ""));
      if (!quiet) actual.push(...came.map((what) => `  ${what}`));
    } catch (error) {
      // The error goes into the actual output, so that the diff shows where and why the script ended.
      actual.push(...harness.log.map((what) => `  ${what}`), `  ${String(error)}`);
      break;
    }
  }
  const text = `${actual.join("\n")}\n`;
  if (process.env.UPDATE_SCRIPTS && text !== expected) writeFileSync(path, text);
  return { expected, actual: text };
}

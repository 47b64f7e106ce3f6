import { RaftLiteError } from "../../../shared/errors.ts";
import { printable } from "../../../shared/text/printable.ts";

const ABSENT_OR_REFUSED = 3;

/** A failure as one line for stderr. The message of a RaftLiteError is enough; any other error gets its name too. */
export function errorLine(error: unknown): string {
  if (error instanceof RaftLiteError) return printable(`raft-lite: ${error.message}`);
  if (!(error instanceof Error)) return printable(`raft-lite: unexpected failure: ${String(error)}`);
  const code = (error as NodeJS.ErrnoException).code;
  const missing = code === "ERR_MODULE_NOT_FOUND" ? /package '([^']+)'/.exec(error.message)?.[1] : undefined;
  // A module can be missing only in a checkout, where some commands need devDependencies. The package includes everything.
  if (missing !== undefined)
    return printable(
      `raft-lite: ${missing} is not installed; run npm ci --include=dev in the checkout ` +
        "(NODE_ENV=production and omit=dev make npm skip it)",
    );
  const known = code === undefined || error.message.includes(code) ? "" : ` (${code})`;
  return printable(`raft-lite: ${error.name}: ${error.message}${known}`);
}

/** Writes lines that are safe for a terminal. */
export function print(lines: readonly string[], to: NodeJS.WriteStream = process.stdout): void {
  to.write(`${lines.map(printable).join("\n")}\n`);
}

/** Writes a message to stderr, after the program's name. */
export function tell(line: string): void {
  print([`raft-lite: ${line}`], process.stderr);
}

/** Reports that a key or a lock's holder is absent, or that a guard did not hold, and sets the exit code for that. */
export function endUnmet(line: string): void {
  tell(line);
  process.exitCode = ABSENT_OR_REFUSED;
}

export function printError(error: unknown): void {
  process.stderr.write(`${errorLine(error)}\n`);
}

import { Command } from "commander";
import { usageError } from "../../shared/config/usage-error.ts";
import { RaftLiteError } from "../../shared/errors.ts";
import { print } from "../support/terminal/output.ts";
import { checkRecordings } from "../verify/check-recordings.ts";
import { verdictText } from "../verify/verdict-text.ts";

/**
 * `raft-lite verify`: checks the nodes' flight recordings. Exits with 1 if they fail the check, and with 2 if no recording
 * can be checked.
 */
export function verifyCommand(): Command {
  return new Command("verify")
    .summary("check the nodes' recordings against Raft's rules")
    .description("check the nodes' recordings; exits with 1 if they violate a Raft rule or were modified")
    .argument("<dir...>", "data directories, recording directories, or a parent directory such as .raft-lite")
    .option("--json", "print JSON")
    .action(async (paths: string[], flags: { readonly json?: boolean }) => {
      const verdict = await checkRecordings(paths).catch((error: unknown) => {
        // Missing or unreadable recordings mean wrong paths, so they are a usage error.
        const isInput = error instanceof RaftLiteError && error.code.startsWith("recording-");
        throw isInput ? usageError(error.message) : error;
      });
      print(flags.json ? [JSON.stringify(verdict)] : verdictText(verdict));
      if (!verdict.accepted) process.exitCode = 1;
    });
}

import type { Command } from "commander";
import { withoutQuotes } from "../support/arguments/typed-words.ts";
import { callingCommand, clusterUrls, givenToken } from "../support/cluster/cluster-flags.ts";
import { sendCommand } from "../support/cluster/send-command.ts";

/** `raft-lite command "SET x=5"`: sends one command to any node of a cluster. */
export function commandCommand(): Command {
  return callingCommand("command")
    .summary('run one command, such as "SET x=5"')
    .description('run one command: "SET x=5", "GET x", "DEL x" or "CAS x 5 6"')
    .argument("<command...>", "the command, in quotes")
    .option("--json", "print the node's raw JSON response")
    .action(async (words: string[], flags: { json?: boolean }, command: Command) => {
      const token = givenToken(command);
      await sendCommand(clusterUrls(command), withoutQuotes(words.join(" ")), {
        token,
        json: flags.json ?? false,
      });
    });
}

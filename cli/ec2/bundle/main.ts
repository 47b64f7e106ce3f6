import { backupCommand } from "../../commands/backup-command.ts";
import { commandCommand } from "../../commands/command-command.ts";
import { nodeCommand } from "../../commands/node-command.ts";
import { restoreCommand } from "../../commands/restore-command.ts";
import { statusCommand } from "../../commands/status-command.ts";
import { verifyCommand } from "../../commands/verify-command.ts";
import { runProgram } from "../../support/arguments/program.ts";
import { thisInstance } from "./this-instance.ts";

/** The `raft-lite` program on EC2 instances. It has only the subcommands that run, inspect, back up and restore a node. */
await runProgram([
  nodeCommand(thisInstance(process.env)),
  statusCommand(),
  commandCommand(),
  backupCommand(),
  restoreCommand(),
  verifyCommand(),
]);

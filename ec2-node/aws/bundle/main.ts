import { backupCommand } from "../../cli/backup-command.ts";
import { commandCommand } from "../../cli/command-command.ts";
import { nodeCommand } from "../../cli/node-command.ts";
import { runProgram } from "../../cli/program.ts";
import { restoreCommand } from "../../cli/restore-command.ts";
import { statusCommand } from "../../cli/status-command.ts";
import { verifyCommand } from "../../cli/verify-command.ts";
import { thisInstance } from "./instance.ts";

/** The command line on instances: runs a node, and inspects one. */
await runProgram([
  nodeCommand(thisInstance(process.env)),
  statusCommand(),
  commandCommand(),
  backupCommand(),
  restoreCommand(),
  verifyCommand(),
]);

import { backupCommand } from "./cli/backup-command.ts";
import { certsCommand } from "./cli/certs-command.ts";
import { chaosCommand } from "./cli/chaos-command.ts";
import { commandCommand } from "./cli/command-command.ts";
import { ec2Command } from "./cli/ec2/ec2-command.ts";
import { labCommand } from "./cli/lab-command.ts";
import { lockCommand } from "./cli/lock-command.ts";
import { membersCommand } from "./cli/members-command.ts";
import { nodeCommand } from "./cli/node-command.ts";
import { runProgram } from "./cli/program.ts";
import { restoreCommand } from "./cli/restore-command.ts";
import { serviceCommand } from "./cli/service-command.ts";
import { startCommand } from "./cli/start-command.ts";
import { statusCommand } from "./cli/status-command.ts";
import { verifyCommand } from "./cli/verify-command.ts";

await runProgram([
  startCommand(),
  nodeCommand(),
  statusCommand(),
  membersCommand(),
  commandCommand(),
  lockCommand(),
  certsCommand(),
  chaosCommand(),
  labCommand(),
  backupCommand(),
  restoreCommand(),
  serviceCommand(),
  verifyCommand(),
  ec2Command(),
]);

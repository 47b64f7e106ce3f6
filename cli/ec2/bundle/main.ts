import { existsSync, unlinkSync } from "node:fs";
import { dirname } from "node:path";
import { syncDirectory } from "../../../ec2-node/disk/file-names.ts";
import { backupCommand } from "../../commands/backup-command.ts";
import { commandCommand } from "../../commands/command-command.ts";
import { nodeCommand } from "../../commands/node-command.ts";
import { restoreCommand } from "../../commands/restore-command.ts";
import { statusCommand } from "../../commands/status-command.ts";
import { verifyCommand } from "../../commands/verify-command.ts";
import type { ManagedMachine } from "../../node/node-process.ts";
import { runProgram } from "../../support/program.ts";
import { ec2Line, KEEP_ID_FILE } from "../names.ts";

/** The `raft-lite` program on EC2 instances. It has only the subcommands that run, inspect, back up and restore a node. */
await runProgram([
  nodeCommand(thisInstance(process.env)),
  statusCommand(),
  commandCommand(),
  backupCommand(),
  restoreCommand(),
  verifyCommand(),
]);

/**
 * Describes the EC2 instance that runs this process, or returns undefined if the variables from its user data are not set.
 * While KEEP_ID_FILE exists, the node may replace the old member that has the same id. The file is deleted once the node is
 * a voter, so that the cluster rejects the node if it loses its data again.
 */
function thisInstance(environment: NodeJS.ProcessEnv): ManagedMachine | undefined {
  const { RAFT_CLUSTER: cluster, RAFT_ID: id, AWS_REGION: region } = environment;
  if (!cluster || !id || !region) return undefined;
  return {
    keepsId: existsSync(KEEP_ID_FILE),
    // The command that the node suggests after it has lost its data. It says plain `raft-lite` instead of a path on this
    // instance, because the operator runs it on their own machine.
    keepIdLine: ec2Line(`replace ${id} --keep-id`, cluster, region, "raft-lite"),
    onMember() {
      if (!existsSync(KEEP_ID_FILE)) return;
      unlinkSync(KEEP_ID_FILE);
      syncDirectory(dirname(KEEP_ID_FILE));
    },
  };
}

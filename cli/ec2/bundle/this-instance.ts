import { existsSync, unlinkSync } from "node:fs";
import { dirname } from "node:path";
import { syncDirectory } from "../../../ec2-node/disk/file-names.ts";
import type { NodeSettings } from "../../../ec2-node/node-settings.ts";
import type { ManagedMachine } from "../../node/node-process.ts";
import { ec2Line, KEEP_ID_FILE } from "../plan/names.ts";

/**
 * Describes the EC2 instance that runs this process, or returns undefined if the variables from its user data are not set.
 * While `keepIdFile` exists, the node may replace the old member that has the same id. The file is deleted once the node is
 * a voter, so that the cluster rejects the node if it loses its data again.
 */
export function thisInstance(
  environment: NodeJS.ProcessEnv,
  keepIdFile: string = KEEP_ID_FILE,
): (ManagedMachine & Pick<NodeSettings, "startsRestored">) | undefined {
  const { RAFT_CLUSTER: cluster, RAFT_ID: id, AWS_REGION: region } = environment;
  if (!cluster || !id || !region) return undefined;
  return {
    keepsId: existsSync(keepIdFile),
    startsRestored: environment.RAFT_RESTORE_FROM !== undefined,
    // The command that the node suggests after it has lost its data. It says plain `raft-lite` instead of a path on this
    // instance, because the operator runs it on their own machine.
    keepIdLine: ec2Line(`replace ${id} --keep-id`, cluster, region, "raft-lite"),
    onMember() {
      if (!existsSync(keepIdFile)) return;
      unlinkSync(keepIdFile);
      syncDirectory(dirname(keepIdFile));
    },
  };
}

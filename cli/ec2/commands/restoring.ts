import { RaftLiteError } from "../../../shared/errors.ts";
import { backupMissing } from "../apply/backup.ts";
import type { DeployContext } from "../context/deploy-context.ts";
import type { ClusterRecord, DeployedCluster, FoundResources } from "../plan/model.ts";
import { planBackup } from "../plan/plan.ts";
import { hasNoInstance } from "../preflight/wanted.ts";

/**
 * What `up --restore` adds to `up`. The first node restores the backup from the cluster's bucket, and the others join it. No
 * node gets `--peers`, so none can bootstrap an empty cluster instead.
 */

export function isRestoring({ restore, isFounded }: ClusterRecord): boolean {
  return restore !== undefined && !isFounded;
}

/** Throws if the backup would meet existing data, or if an interrupted restore still needs its file. */
export function checkRestore(context: DeployContext, found: FoundResources): void {
  const { backup, account } = context;
  const { record } = found;
  if (backup === undefined) {
    if (record !== null && isRestoring(record) && !found.bucket?.hasBackup) throw backupMissing(account);
    return;
  }
  if (record?.restore?.sha256 === backup.sha256) {
    if (record.isFounded)
      context.say(`note: the cluster was already restored from ${backup.file}, and keeps its current data`);
    return;
  }
  const exists = record !== null || !hasNoInstance(found);
  if (!exists && found.volumes.every(({ node }) => node === null)) return;
  throw new RaftLiteError(
    "cluster-exists",
    `--restore only creates a new cluster, but ${account.cluster} ${exists ? "already exists" : "has left data volumes"}: ` +
      `choose another --name, or first delete it and its data with \`${context.commandLine("destroy --delete-data")}\``,
  );
}

/** Returns the record of a new cluster, changed so that the cluster starts from the backup of `--restore`, if there is one. */
export function withRestore({ backup }: DeployContext, record: ClusterRecord): ClusterRecord {
  if (backup === undefined) return record;
  return {
    ...record,
    nodes: record.nodes.map((node) => ({ ...node, joins: { replaces: null } })),
    restore: { sha256: backup.sha256, node: record.nodes[0]!.id },
  };
}

/** Records that all nodes are members, so that no later instance restores the backup again, and deletes the uploaded copy. */
export async function endRestore(context: DeployContext, cluster: DeployedCluster): Promise<void> {
  const record = { ...cluster.record, isFounded: true };
  const steps = [{ kind: "write-record" as const, record, isNew: false }, ...planBackup(record, cluster)];
  await context.apply(
    cluster,
    steps,
    `The data is restored. Run \`${context.commandLine("up")}\` to finish.`,
  );
}

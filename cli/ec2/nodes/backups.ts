import { RaftLiteError } from "../../../shared/errors.ts";
import { printable } from "../../../shared/text/printable.ts";
import { poll } from "../aws/pace.ts";
import { QUERY_WAIT_MS, runRemotely } from "../aws/remote.ts";
import type { DeployContext } from "../context/deploy-context.ts";
import type { BackupTarget } from "../plan/backup-target.ts";
import { backupFlags, ownerToCheck } from "../plan/backup-target.ts";
import type { DeployedCluster } from "../plan/model.ts";
import type { NodeName } from "../plan/names.ts";
import { BACKUP_OWNER_FILE, BACKUP_TO_FILE } from "../plan/names.ts";
import { instanceOf } from "../plan/plan.ts";
import { showHealth } from "./health.ts";
import { runOnNode } from "./node-service.ts";

/**
 * Controls bundle/backup on the instances. The state of the backups is read there too, because the operator's policy grants
 * nothing on the user's bucket.
 */

const SCRIPT = "/opt/raft-lite/current/backup";
const REQUIRE_SCRIPT = `[ -x ${SCRIPT} ] || { echo "its release cannot take backups: run ec2 update" >&2; exit 1; }`;
/**
 * Prints four lines: the scheduled folder, `TIME URL` of the last success, `TIME FOLDER REASON` of a later failure, and the
 * owner that is checked.
 */
const READ_STATE = `for file in ${BACKUP_TO_FILE} /var/lib/raft-lite/backup-good /var/lib/raft-lite/backup-failed ${BACKUP_OWNER_FILE}; do printf '%s\\n' "$(cat $file 2>/dev/null)"; done`;
const UNSCHEDULE = `[ ! -e ${BACKUP_TO_FILE} ] || systemctl disable --quiet --now raft-lite-backup.timer; rm -f ${BACKUP_TO_FILE}`;

const OVERDUE_AFTER_MS = 2 * 3_600_000;
/** The timeout of raft-lite-backup.service. */
const BACKUP_WITHIN_SECONDS = 2_400;
/** A new instance may serve clients before its agent has registered with Systems Manager. */
const AGENT_WITHIN_MS = 180_000;

interface Attempt {
  readonly node: NodeName;
  readonly atMs: number;
  /** The URL of a good backup, or the reason of a failure. */
  readonly text: string;
}

interface NodeBackups {
  readonly node: NodeName;
  readonly isScheduled: boolean;
  readonly good?: Attempt | undefined;
  /** The last good backup in any folder. */
  readonly anyGood?: Attempt | undefined;
  readonly failed?: Attempt | undefined;
  /** Why the instance could not be asked. */
  readonly error?: RaftLiteError;
}

/** What `ec2 status` reports. */
export interface BackupStatus {
  readonly folder: string;
  /** `time` is in ISO 8601. */
  readonly lastGood: { readonly time: string; readonly url: string } | null;
  readonly warnings: readonly string[];
}

/** Asks the running instances about their backups into `folder`. An instance that does not respond causes a warning. */
export async function backupStatus(
  context: DeployContext,
  cluster: DeployedCluster,
  folder: string,
): Promise<BackupStatus> {
  const nodes = await context.progress.task("check backups", () => askNodes(context, cluster, folder));
  const good = newest(nodes.map((one) => one.good));
  const failed = newest(nodes.map((one) => one.failed));
  const warnings = nodes.flatMap(({ node, isScheduled, error }) => {
    if (error !== undefined) return `cannot read the backup state of ${node}: ${error.message}`;
    return isScheduled ? [] : `${node} has no backups scheduled yet: run \`${context.commandLine("up")}\``;
  });
  if (failed !== undefined && failed.atMs >= (good?.atMs ?? 0))
    warnings.push(`the backup on ${failed.node} failed at ${timeOf(failed)}: ${failed.text}`);
  if (good === undefined) warnings.push(`no known good backup in ${folder}/`);
  else if (context.tools.wallTime() - good.atMs > OVERDUE_AFTER_MS)
    warnings.push("the last good backup is more than two hours old");
  return { folder, lastGood: good ? { time: timeOf(good), url: good.text } : null, warnings };
}

interface BackupRequest {
  readonly folder: string;
  /** Whether the user has passed `--backup-to`. */
  readonly isRequested: boolean;
  /** The cluster's target before this command. */
  readonly before: BackupTarget;
}

/**
 * Schedules the backups on every responding instance that lacks them. Takes a backup if it is requested or if there is none
 * yet, and resolves with its URL, or else with null. Throws `backup-failed`, and like `runOnNode`.
 */
export async function startBackups(
  context: DeployContext,
  cluster: DeployedCluster,
  request: BackupRequest,
): Promise<string | null> {
  const { folder } = request;
  const nodes = await context.progress.task("check backups", () =>
    poll(context.tools.pace, () => askNodes(context, cluster, folder), {
      withinMs: AGENT_WITHIN_MS,
      until: (all) => all.every(({ error }) => error?.code !== "instance-not-managed"),
    }),
  );
  try {
    return await scheduleAndBackUp(context, cluster, responding(context, nodes), request);
  } catch (cause) {
    // The last good backup names the bucket that worked, even after several failed attempts.
    const url = newest(nodes.map((one) => one.anyGood))?.text ?? "";
    if (url.startsWith(`${folder}/`)) throw cause;
    const [worked, file] = url.split(folder.slice(folder.lastIndexOf("/")));
    const isEarlier = file !== undefined && worked !== request.before.backupTo;
    throw withWayBack(context, cluster, cause, isEarlier ? { backupTo: worked! } : request.before);
  }
}

/** Adds to an error how to undo a `--backup-to` that has not led to a backup. */
export function withWayBack(
  context: DeployContext,
  { record }: DeployedCluster,
  cause: unknown,
  before: BackupTarget,
): unknown {
  if (!(cause instanceof RaftLiteError)) return cause;
  const line = (target: BackupTarget): string =>
    `\`${context.commandLine(`up ${backupFlags(target, context.account.id)}`)}\``;
  const advice =
    before.backupTo === undefined || before.backupTo === record.backupTo
      ? `To turn backups off, run ${line({})}`
      : `Backups to ${before.backupTo} have stopped: run ${line(before)} to switch back to that bucket`;
  return new RaftLiteError(cause.code, `${cause.message}. ${advice}`, { cause });
}

/** Stops the backup timer on every running instance. An instance that does not respond causes a warning. */
export async function stopBackups(context: DeployContext, cluster: DeployedCluster): Promise<void> {
  const stop = (node: NodeName): Promise<unknown> =>
    runOnNode(context, cluster, node, "stopping backups", [UNSCHEDULE], QUERY_WAIT_MS).catch(
      (error: unknown) => {
        if (!(error instanceof RaftLiteError)) throw error;
        context.say(
          `warning: ${node} may still try to take backups: ${error.message}. Run this command again`,
        );
      },
    );
  await context.progress.task("- hourly backups", () => Promise.all(runningNodes(cluster).map(stop)));
  context.say("Backups are off. No backup was deleted.");
}

/** Leaves out the nodes that could not be asked, with a warning for each. Throws if no node is left. */
function responding(context: DeployContext, nodes: readonly NodeBackups[]): NodeBackups[] {
  const left = nodes.filter(({ error }) => error === undefined);
  if (left.length === 0)
    throw (
      nodes[0]?.error ?? new RaftLiteError("backup-failed", "no backup was taken: no instance is running")
    );
  for (const { node, error } of nodes)
    if (error)
      context.say(
        `warning: skipped the backups on ${node}: ${error.message}. Run \`${context.commandLine("up")}\` when it is back`,
      );
  return left;
}

async function scheduleAndBackUp(
  context: DeployContext,
  cluster: DeployedCluster,
  nodes: readonly NodeBackups[],
  { folder, isRequested }: BackupRequest,
): Promise<string | null> {
  const setOwner = `echo ${ownerToCheck(cluster.record) ?? ""} >${BACKUP_OWNER_FILE}`;
  for (const { node } of nodes.filter(({ isScheduled }) => !isScheduled)) {
    // The file is written before the timer starts. So it is removed on failure, to make the next `up` try again.
    const schedule = `echo ${folder} >${BACKUP_TO_FILE}; ${SCRIPT} --schedule || { rm ${BACKUP_TO_FILE}; exit 1; }`;
    await context.progress.task(`~ hourly backups on ${node}`, () =>
      runOnNode(context, cluster, node, "scheduling backups", [REQUIRE_SCRIPT, setOwner, schedule]),
    );
  }
  if (!isRequested && nodes.some(({ good }) => good !== undefined)) return null;
  const { view, isUnreachable } = await showHealth(context, cluster);
  const chosen = nodes.find(({ node }) => node === view.leader?.node) ?? nodes[0]!;
  const url = await context.progress.task(`+ backup on ${chosen.node}`, () =>
    takeBackup(context, cluster, chosen.node, folder, !view.quorum && !isUnreachable),
  );
  context.say(`Backup: ${url}`);
  return url;
}

async function takeBackup(
  context: DeployContext,
  cluster: DeployedCluster,
  node: NodeName,
  folder: string,
  lacksQuorum: boolean,
): Promise<string> {
  const script = { what: "backup", lines: [REQUIRE_SCRIPT, SCRIPT], withinSeconds: BACKUP_WITHIN_SECONDS };
  const { status, stdout, stderr } = await runRemotely(
    context.account,
    instanceOf(cluster, node)!.id,
    script,
  );
  if (status === "Success") return printable(stdout.trim());
  const reason = printable(stderr.trim().split("\n").at(-1) || status).replace(/\.$/, "");
  const { backupAccount } = cluster.record;
  const owned = backupAccount
    ? ` in account ${backupAccount} (for another account, pass --backup-account ID)`
    : "";
  // Errors of the download begin with the program's name, and those of the upload come from the AWS CLI.
  const advice =
    lacksQuorum || reason.startsWith("raft-lite:")
      ? `A backup needs a running node and a quorum: check \`${context.commandLine("status")}\`. Then run`
      : `The bucket must exist${owned}, and the instances need s3:PutObject on ${folder}/. The cluster is still running. Run`;
  throw new RaftLiteError(
    "backup-failed",
    `the backup on ${node} failed: ${reason}. ` +
      `${advice} \`${context.commandLine(`up --backup-to ${cluster.record.backupTo}`)}\` to retry`,
  );
}

function askNodes(context: DeployContext, cluster: DeployedCluster, folder: string): Promise<NodeBackups[]> {
  const ask = async (node: NodeName): Promise<NodeBackups> => {
    try {
      const output = await runOnNode(
        context,
        cluster,
        node,
        "reading the backup state",
        [READ_STATE],
        QUERY_WAIT_MS,
      );
      const [scheduled, good = "", failed = "", owner = ""] = output.split("\n");
      // A volume may hold the state of another folder, from an earlier cluster or an earlier `--backup-to`.
      const read = (line: string, start: string): Attempt | undefined => {
        const [, seconds, text] = /^(\d{1,12}) (.*)/.exec(line) ?? [];
        if (!text?.startsWith(start)) return undefined;
        return { node, atMs: Number(seconds) * 1000, text: printable(text.replace(`${folder} `, "")) };
      };
      const isScheduled = scheduled === folder && owner === (ownerToCheck(cluster.record) ?? "");
      return {
        node,
        isScheduled,
        good: read(good, `${folder}/`),
        anyGood: read(good, "s3://"),
        failed: read(failed, `${folder} `),
      };
    } catch (error) {
      if (error instanceof RaftLiteError) return { node, isScheduled: false, error };
      throw error;
    }
  };
  return Promise.all(runningNodes(cluster).map(ask));
}

function runningNodes(cluster: DeployedCluster): NodeName[] {
  return cluster.record.nodes
    .map(({ id }) => id)
    .filter((id) => instanceOf(cluster, id)?.state === "running");
}

function newest(attempts: readonly (Attempt | undefined)[]): Attempt | undefined {
  return attempts.filter((one) => one !== undefined).sort((a, b) => b.atMs - a.atMs)[0];
}

function timeOf({ atMs }: Attempt): string {
  return new Date(atMs).toISOString().replace(".000", "");
}

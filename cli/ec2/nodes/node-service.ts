import { RaftLiteError } from "../../../shared/errors.ts";
import { printable } from "../../../shared/text/printable.ts";
import { runRemotely } from "../aws/remote.ts";
import type { DeployContext } from "../context/deploy-context.ts";
import type { DeployedCluster } from "../plan/model.ts";
import type { NodeName } from "../plan/names.ts";
import { instanceOf } from "../plan/plan.ts";

/** Crashes and starts a node through its systemd unit. The scripts are POSIX sh, and work with the unit of every release. */

export const UNIT = "raft-lite.service";

const RESTART_TIMER = "raft-lite-restart";
/** A pattern matches only loaded units, so this succeeds without a timer too. */
const CANCEL_RESTART = `systemctl stop '${RESTART_TIMER}-*.timer'`;

/** systemd gives a start 90 s, in which the unit fetches its secret. */
const SCRIPT_WITHIN_SECONDS = 120;

/**
 * Ends a node with SIGKILL, and keeps systemd from restarting it. With `restartAfterSeconds`, a timer on the instance starts
 * it again. Only such a timer is certain to: Systems Manager may deliver this script after the caller has exited.
 */
export async function killNode(
  context: DeployContext,
  cluster: DeployedCluster,
  id: NodeName,
  restartAfterSeconds?: number,
): Promise<void> {
  const timer = `systemd-run --quiet --collect --unit=${RESTART_TIMER}-$$ --on-active=${restartAfterSeconds} --timer-property=AccuracySec=1s systemctl start ${UNIT}`;
  await runOnNode(context, cluster, id, "stop", [
    CANCEL_RESTART,
    ...(restartAfterSeconds === undefined ? [] : [timer]),
    // The kill fails if the node is down already. The stop cancels the restart that systemd would make 2 s after the kill.
    `systemctl kill --signal=KILL ${UNIT} || true`,
    `systemctl stop ${UNIT}`,
  ]);
}

/**
 * Starts a node unless it runs, without waiting until it answers. Resolves with whether it was down. A restart timer is left
 * alone: the agent runs scripts in parallel, so that timer's crash may still be to come.
 */
export async function startNode(
  context: DeployContext,
  cluster: DeployedCluster,
  id: NodeName,
): Promise<boolean> {
  const before = await runOnNode(context, cluster, id, "start", [
    `systemctl is-active ${UNIT} || true`,
    `systemctl start ${UNIT}`,
  ]);
  return before.trim() !== "active";
}

/**
 * Runs a script on a node's instance, up to the first line that fails, and resolves with its output. Throws
 * `node-incomplete`, `script-failed`, and like `runRemotely`.
 */
export async function runOnNode(
  context: DeployContext,
  cluster: DeployedCluster,
  id: NodeName,
  what: string,
  lines: readonly string[],
  waitMs?: number,
): Promise<string> {
  const instance = instanceOf(cluster, id);
  if (instance?.state !== "running") {
    throw new RaftLiteError(
      "node-incomplete",
      `${id} has no running instance: run \`${context.commandLine("up")}\``,
    );
  }
  const script = { what, lines: ["set -e", ...lines], withinSeconds: SCRIPT_WITHIN_SECONDS, waitMs };
  const { status, stdout, stderr } = await runRemotely(context.account, instance.id, script);
  if (status === "Success") return stdout;
  const said = printable(stderr.trim().replaceAll(/\s*\n\s*/g, "; ") || "no output");
  throw new RaftLiteError(
    "script-failed",
    `${what} failed on ${id}'s instance (${status}): ${said}. See \`${context.commandLine(`logs --node ${id}`)}\``,
  );
}

import { RaftLiteError } from "../../../shared/errors.ts";
import type { DeployedCluster } from "../plan/model.ts";
import type { NodeName } from "../plan/names.ts";
import { CA_FILE, CLIENT_PORT, SECRET_FILE } from "../plan/names.ts";
import { instanceOf } from "../plan/plan.ts";
import type { Account } from "./account.ts";
import { poll } from "./pace.ts";
import { RUN_SHELL_DOCUMENT } from "./policies.ts";

export interface RemoteResult {
  /** Systems Manager's word for how the script ended: Success, Failed, TimedOut, Cancelled … */
  readonly status: string;
  /** The script's output, which Systems Manager truncates at 24,000 characters. */
  readonly stdout: string;
  readonly stderr: string;
}

const PENDING = /^(Pending|InProgress|Delayed|Cancelling)$/;
/** The shortest time that Systems Manager accepts for reaching an instance. */
const DELIVERY_SECONDS = 60;
const ASK_WITHIN_SECONDS = 10;
/** How long to wait for a script that ends at once. On a hung instance it would stay pending for minutes. */
export const QUERY_WAIT_MS = 20_000;

/**
 * Runs a script as root on an instance, through Systems Manager. Throws `instance-not-managed` if the instance has not
 * registered with Systems Manager, and `remote-timeout` if the script times out.
 */
export async function runRemotely(
  account: Account,
  instanceId: string,
  script: { what: string; lines: readonly string[]; withinSeconds: number; waitMs?: number | undefined },
): Promise<RemoteResult> {
  const command = {
    DocumentName: RUN_SHELL_DOCUMENT,
    InstanceIds: [instanceId],
    Comment: `raft-lite ${script.what}`,
    TimeoutSeconds: DELIVERY_SECONDS,
    Parameters: { commands: [...script.lines], executionTimeout: [String(script.withinSeconds)] },
  };
  const sent = await account.callIgnoring(/^InvalidInstanceId$/, () => account.ssm.sendCommand(command));
  if (sent === undefined) {
    throw new RaftLiteError(
      "instance-not-managed",
      `${instanceId} has not registered with Systems Manager: ` +
        "it may still be starting (this takes a minute or two), or have no internet access",
    );
  }
  const invocation = { CommandId: sent.Command?.CommandId ?? "", InstanceId: instanceId };
  const ask = () =>
    account.callIgnoring(/^InvocationDoesNotExist$/, () => account.ssm.getCommandInvocation(invocation));
  const withinMs = script.waitMs ?? (DELIVERY_SECONDS + script.withinSeconds) * 1000;
  const hasEnded = (found?: { Status?: string | undefined }) => !PENDING.test(found?.Status ?? "Pending");
  const result = await poll(account.pace, ask, { withinMs, maxMs: 3_000, until: hasEnded });
  if (result === undefined || !hasEnded(result)) {
    throw new RaftLiteError(
      "remote-timeout",
      `timed out waiting for Systems Manager command ${invocation.CommandId} on ${instanceId}: it may still complete`,
    );
  }
  const { Status = "", StandardOutputContent = "", StandardErrorContent = "" } = result;
  return { status: Status, stdout: StandardOutputContent, stderr: StandardErrorContent };
}

/**
 * Queries a node by running curl on its own instance, because a private address is unreachable from other networks. `calls`
 * gets the node's base URL, and returns curl's arguments. Resolves with the output, or with null if the node has a public
 * address or no running instance. Throws like `runRemotely`.
 */
export async function askOnInstance(
  account: Account,
  cluster: DeployedCluster,
  id: NodeName,
  what: string,
  calls: (node: string) => readonly string[],
): Promise<string | null> {
  const { isPrivate, hasTls, hasTokens } = cluster.record;
  const instance = instanceOf(cluster, id);
  if (!isPrivate || instance?.state !== "running") return null;
  const node = `${hasTls ? `--cacert ${CA_FILE} https` : "http"}://127.0.0.1:${CLIENT_PORT}`;
  // CloudTrail logs the script, so the credential is read on the instance. The cluster secret is valid for client routes.
  const curl = hasTokens ? `sed 's/^/Authorization: Bearer /;q' ${SECRET_FILE} | curl --header @-` : "curl";
  const lines = calls(node).map((words) => `${curl} --silent --max-time 5 ${words}`);
  const script = { what, lines, withinSeconds: ASK_WITHIN_SECONDS, waitMs: QUERY_WAIT_MS };
  return (await runRemotely(account, instance.id, script)).stdout;
}

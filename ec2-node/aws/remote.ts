import { RaftLiteError } from "../../shared/errors.ts";
import { parseJson } from "../../shared/json.ts";
import type { MemberStatus } from "../../shared/node/api.ts";
import type { NodeReport } from "../cli/node-report.ts";
import { readStatus } from "../cli/node-report.ts";
import type { Account } from "./account.ts";
import type { ClusterRecord } from "./model.ts";
import { CA_FILE, CLIENT_PORT } from "./names.ts";
import { poll } from "./pace.ts";
import { RUN_SHELL_DOCUMENT } from "./policies.ts";

export interface RemoteResult {
  /** Systems Manager's word for how the script ended: Success, Failed, TimedOut, Cancelled … */
  readonly status: string;
  /** The first 24,000 characters. */
  readonly stdout: string;
  readonly stderr: string;
}

const PENDING = /^(Pending|InProgress|Delayed|Cancelling)$/;
/** The shortest time that Systems Manager accepts for reaching an instance. */
const DELIVERY_SECONDS = 60;
const STATUS_WITHIN_SECONDS = 10;

/** curl's words for the node on its own instance. A path may follow. */
function localNode({ hasTls }: ClusterRecord): string {
  return `${hasTls ? `--cacert ${CA_FILE} https` : "http"}://127.0.0.1:${CLIENT_PORT}`;
}

/**
 * Runs a script as root on an instance, through Systems Manager. Throws `instance-not-managed` where the instance has
 * not reported there, and `remote-timeout` where the script does not end in time.
 */
export async function runRemotely(
  account: Account,
  instanceId: string,
  script: { lines: readonly string[]; comment: string; withinSeconds: number },
): Promise<RemoteResult> {
  const command = {
    DocumentName: RUN_SHELL_DOCUMENT,
    InstanceIds: [instanceId],
    Comment: script.comment,
    TimeoutSeconds: DELIVERY_SECONDS,
    Parameters: { commands: [...script.lines], executionTimeout: [String(script.withinSeconds)] },
  };
  const sent = await account.ask(/^InvalidInstanceId$/, () => account.ssm.sendCommand(command));
  if (sent === undefined) {
    throw new RaftLiteError(
      "instance-not-managed",
      `${instanceId} has not reported to Systems Manager: it may be starting still (that takes a minute or two), or have no way to the internet`,
    );
  }
  const invocation = { CommandId: sent.Command?.CommandId ?? "", InstanceId: instanceId };
  const ask = () =>
    account.ask(/^InvocationDoesNotExist$/, () => account.ssm.getCommandInvocation(invocation));
  const withinMs = (DELIVERY_SECONDS + script.withinSeconds) * 1000;
  const hasEnded = (found?: { Status?: string | undefined }) => !PENDING.test(found?.Status ?? "Pending");
  const result = await poll(account.pace, ask, { withinMs, longestMs: 3_000, until: hasEnded });
  if (result === undefined || !hasEnded(result)) {
    throw new RaftLiteError(
      "remote-timeout",
      `what was asked of ${instanceId} through Systems Manager has not ended: it may yet (command ${invocation.CommandId})`,
    );
  }
  const { Status = "", StandardOutputContent = "", StandardErrorContent = "" } = result;
  return { status: Status, stdout: StandardOutputContent, stderr: StandardErrorContent };
}

/** Asks the node on an instance for the members of its cluster, through Systems Manager. Throws RaftLiteErrors. */
export async function membersThroughInstance(
  account: Account,
  record: ClusterRecord,
  instanceId: string,
): Promise<readonly MemberStatus[]> {
  const { stdout } = await runRemotely(account, instanceId, {
    lines: [`curl --silent --max-time 5 ${localNode(record)}/v1/members`],
    comment: "raft-lite members",
    withinSeconds: STATUS_WITHIN_SECONDS,
  });
  const members = parseJson(stdout);
  if (Array.isArray(members)) return members as readonly MemberStatus[];
  throw new RaftLiteError("unreachable", `the node on ${instanceId} does not tell its members`);
}

/** Asks the node on an instance for its status, through Systems Manager, as if at `url`. Never rejects. */
export async function reportThroughInstance(
  account: Account,
  record: ClusterRecord,
  instanceId: string,
  url: string,
): Promise<NodeReport> {
  try {
    const result = await runRemotely(account, instanceId, {
      lines: [
        `curl --silent --max-time 5 ${localNode(record)}'/status?log=0'; echo`,
        `curl --silent --max-time 5 --output /dev/null --write-out '%{http_code}' ${localNode(record)}/health`,
      ],
      comment: "raft-lite status",
      withinSeconds: STATUS_WITHIN_SECONDS,
    });
    const [body = "", health = ""] = result.stdout.split("\n");
    const status = readStatus(parseJson(body));
    if (status !== null) return { url, status, healthy: health.trim() === "200" };
    return { url, status, reason: "its node does not answer on the instance either" };
  } catch (error) {
    return { url, status: null, reason: error instanceof Error ? error.message : String(error) };
  }
}

import { RaftLiteError } from "../../../shared/errors.ts";
import { printable } from "../../../shared/text/printable.ts";
import { runRemotely } from "../aws/remote.ts";
import type { CommonOptions } from "../context/deploy-context.ts";
import { DeployContext } from "../context/deploy-context.ts";
import type { Tools } from "../context/tools.ts";
import type { DeployedCluster } from "../plan/model.ts";
import type { NodeName } from "../plan/names.ts";
import { instanceOf } from "../plan/plan.ts";
import { requireNode } from "./replace.ts";

export interface LogsOptions extends CommonOptions {
  readonly node?: string | undefined;
  readonly follow?: boolean;
  /** How many recent log lines of each node are shown at the start. */
  readonly lines: number;
}

/**
 * The systemd units whose logs are shown: the node, its installation by cloud-init, and the unit that resumes the
 * installation after a reboot.
 */
const UNITS = "-u raft-lite.service -u raft-lite-boot.service -u cloud-final.service";
const READ_WITHIN_SECONDS = 30;
const ASK_AGAIN_MS = 3_000;
/**
 * Systems Manager truncates output at 24,000 characters. This lower limit makes sure that the newest lines and the journal
 * cursor after them fit.
 */
const MAX_OUTPUT_LENGTH = 23_000;

/** `raft-lite ec2 logs`: the journals of the nodes, through Systems Manager. */
export function logs(options: LogsOptions, tools: Tools): Promise<number> {
  return DeployContext.run(options, tools, async (context) => {
    const cluster = await context.existing();
    const all = cluster.record.nodes.map(({ id }) => id);
    const ids = options.node === undefined ? all : [requireNode(options.node, cluster)];
    const outcomes = await Promise.allSettled(ids.map((id) => readNode(context, cluster, id, options)));
    const failures = outcomes.filter((outcome) => outcome.status === "rejected");
    if (failures.length === 0) return 0;
    for (const { reason } of failures.slice(1)) context.say(String((reason as Error).message));
    throw failures[0]?.reason;
  });
}

async function readNode(
  context: DeployContext,
  cluster: DeployedCluster,
  id: NodeName,
  options: LogsOptions,
): Promise<void> {
  const { tools } = context;
  const { follow, lines } = options;
  const prefix = options.node === undefined ? `${id}  ` : "";
  const instance = instanceOf(cluster, id);
  if (instance === null) {
    throw new RaftLiteError("node-incomplete", `${id} has no instance: run \`${context.commandLine("up")}\``);
  }
  let from = `-n ${lines}`;
  do {
    const journal = `journalctl ${UNITS} --no-pager --no-hostname -o short-iso --show-cursor ${from}`;
    const { status, stdout, stderr } = await runRemotely(context.account, instance.id, {
      what: "logs",
      lines: [`${journal} | tail -c ${MAX_OUTPUT_LENGTH}`],
      withinSeconds: READ_WITHIN_SECONDS,
    });
    if (status !== "Success") {
      throw new RaftLiteError(
        "logs-unreadable",
        `cannot read the journal of ${id} (${status}): ${printable(stderr.trim() || "no output")}`,
      );
    }
    const read = stdout.split("\n").filter((line) => line !== "");
    const cursor = /^-- cursor: ([\w=;-]+)$/.exec(read.at(-1) ?? "")?.[1];
    if (cursor !== undefined) {
      read.pop();
      from = `--after-cursor='${cursor}'`;
    }
    for (const line of read) context.say(`${prefix}${printable(line)}`);
    if (follow && !tools.stop.aborted) await tools.pace.sleep(ASK_AGAIN_MS);
  } while (follow && !tools.stop.aborted);
}

import { usageError } from "../../../shared/config/usage-error.ts";
import { RaftLiteError } from "../../../shared/errors.ts";
import type { LabInstance, LabResult } from "../../lab/cluster/result.ts";
import { EXIT_CODES } from "../../lab/cluster/result.ts";
import { checkReportDirectory, clearRecordings, reportFiles, writeReport } from "../../lab/report/files.ts";
import { closingLines, reportLine, scenarioLines } from "../../lab/report/terminal.ts";
import type { CommonOptions } from "../context/deploy-context.ts";
import { DeployContext } from "../context/deploy-context.ts";
import type { Tools } from "../context/tools.ts";
import { InstanceCluster } from "../lab/instance-cluster.ts";
import type { LabPair } from "../lab/keys.ts";
import { harmlessPairs, LAB_PAIRS } from "../lab/keys.ts";
import { InstanceLab } from "../lab/run-lab.ts";
import { missing, showHealth, urlOf } from "../nodes/health.ts";
import { killNode, runOnNode, startNode } from "../nodes/node-service.ts";
import type { DeployedCluster } from "../plan/model.ts";
import { instanceOf, interfaceOf } from "../plan/plan.ts";

export interface Ec2LabOptions extends CommonOptions {
  /** Where the report goes. */
  readonly out: string;
  /** The name at the top of the report. Default: the cluster's. */
  readonly student?: string;
  readonly yes?: boolean;
}

/** When a crashed node's timer restarts it. A scenario needs the node down for a few seconds after Systems Manager has answered. */
const RESTART_AFTER_SECONDS = 45;

/** `raft-lite ec2 lab`: runs the lab's scenarios on the cluster's instances, and writes the report. Exit codes as of `lab`. */
export async function lab(options: Ec2LabOptions, tools: Tools): Promise<number> {
  if (options.out === "") throw usageError("--out is empty");
  if (options.student?.trim() === "") throw usageError("--student is empty");
  let isWritten = false;
  try {
    return await DeployContext.run(options, tools, async (context) => {
      const result = await confirmAndRun(context, options);
      if (result === null) return 1;
      writeReport(options.out, result);
      isWritten = true;
      clearRecordings(options.out);
      for (const line of [...closingLines(result), reportLine(options.out)]) context.say(line);
      context.say(`The instances are billed until \`${context.commandLine("destroy")}\`.`);
      context.document(result);
      return EXIT_CODES[result.verdict];
    });
  } finally {
    const earlier = isWritten ? [] : reportFiles(options.out);
    if (earlier.length > 0)
      tools.stderr.write(`This run wrote no report. The earlier report is kept: ${earlier.join(" and ")}\n`);
  }
}

/** Resolves with null if the user declines. */
async function confirmAndRun(context: DeployContext, options: Ec2LabOptions): Promise<LabResult | null> {
  const cluster = await context.existing();
  const instances = await requireFitness(context, cluster);
  const pairs = await harmlessPairs(instances[0]!.url, LAB_PAIRS, context.token);
  if (context.tools.stop.aborted) throw interrupted();
  context.say(`The lab writes the keys ${pairs.map(({ key }) => key).join(", ")}, and leaves them there.`);
  context.say("It crashes two nodes with kill -9, one at a time: the leader, and then a follower.");
  context.say(
    `A crashed node restarts after ${RESTART_AFTER_SECONDS} s at the latest, even if this command is stopped.`,
  );
  if (!(await context.mayGoOn(`Run the lab on ${options.name}?`, options.yes))) return null;
  checkReportDirectory(options.out);
  return runScenarios(context, cluster, instances, pairs, options.student?.trim() ?? options.name);
}

/** Returns where the nodes run. Throws unless there are three healthy nodes with public addresses. */
async function requireFitness(context: DeployContext, cluster: DeployedCluster): Promise<LabInstance[]> {
  const { nodes, isPrivate } = cluster.record;
  const line = (words: string): string => `\`${context.commandLine(words)}\``;
  if (nodes.length !== 3 || isPrivate) {
    const has = isPrivate ? "was created with --private" : `has ${nodes.length} nodes`;
    throw new RaftLiteError(
      "unfit-for-lab",
      `the lab needs three nodes with public addresses, but this cluster ${has}: create one with another --name`,
    );
  }
  const health = await showHealth(context, cluster);
  const problem = missing(
    health,
    nodes.map(({ id }) => id),
  );
  if (problem !== "") {
    const advice = health.isUnreachable
      ? `if your IP address has changed, run ${line("authorize")}`
      : `see ${line("status")}`;
    throw new RaftLiteError(
      "not-ready",
      `the lab needs three healthy nodes (${problem}): run ${line("start")} to start stopped nodes; ${advice}`,
    );
  }
  return nodes.map(({ id, zone }) => ({
    node: id,
    instance: instanceOf(cluster, id)?.id ?? "",
    instanceType: instanceOf(cluster, id)?.instanceType ?? "",
    zone,
    privateAddress: interfaceOf(cluster, id)?.privateAddress ?? "",
    url: urlOf(cluster, id)!,
  }));
}

/** However the scenarios end, it starts the node that they have crashed. */
async function runScenarios(
  context: DeployContext,
  deployed: DeployedCluster,
  instances: readonly LabInstance[],
  pairs: readonly LabPair[],
  name: string,
): Promise<LabResult> {
  const { account, tools, progress } = context;
  const cluster = new InstanceCluster(
    instances,
    {
      crash: (id) => killNode(context, deployed, id, RESTART_AFTER_SECONDS),
      start: (id) => startNode(context, deployed, id),
      run: (id, lines) => runOnNode(context, deployed, id, "logs", lines),
    },
    (words) => context.commandLine(words),
    context.token,
  );
  const interrupt = (): void => {
    context.say(
      "Stopping. The lab first restarts any node that it killed; press Ctrl+C again to leave that to the restart timer.",
    );
    cluster.observer.fail(interrupted());
  };
  if (tools.stop.aborted) throw interrupted();
  tools.stop.addEventListener("abort", interrupt);
  cluster.open();
  try {
    return await new InstanceLab(cluster, {
      name,
      program: `Raft Lite ${deployed.record.bundle.version}, three EC2 instances in ${account.region}`,
      instances,
      aws: { account: account.id, caller: account.caller, region: account.region, cluster: account.cluster },
      pairs,
      hint: `Read the node logs in the report, and run \`${context.commandLine("status")}\`. This machine's network connection may be the cause.`,
      play: async (title, work) => {
        const result = await progress.task(title, work);
        for (const line of scenarioLines(result)) context.say(line);
        return result;
      },
    }).run();
  } finally {
    cluster.close();
    for (const id of cluster.down) {
      await progress
        .task(`start ${id}`, () => startNode(context, deployed, id))
        .catch(() =>
          context.say(`If ${id} is down, a timer will restart it within ${RESTART_AFTER_SECONDS} s.`),
        );
    }
  }
}

function interrupted(): RaftLiteError {
  return new RaftLiteError("interrupted", "the lab was interrupted before it reached a verdict");
}

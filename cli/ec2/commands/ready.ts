import { messageOf, RaftLiteError } from "../../../shared/errors.ts";
import { printable } from "../../../shared/text/printable.ts";
import { textTable } from "../../support/terminal/text-table.ts";
import type { Account } from "../aws/account.ts";
import { poll } from "../aws/pace.ts";
import type { DeployContext } from "../context/deploy-context.ts";
import { askCluster, badVolumeText, missing, urlOf } from "../nodes/health.ts";
import { lackingMembers } from "../nodes/members.ts";
import type { DeployedCluster } from "../plan/model.ts";
import type { NodeName } from "../plan/names.ts";
import { instanceOf, interfaceOf } from "../plan/plan.ts";

const CONSOLE_LINES = 25;
const ASK_EVERY_MS = 2_000;

/** Describes the nodes for the JSON output. `nodeLines` shows the same values in the same order. */
export function describeNodes(cluster: DeployedCluster): Record<string, string | null>[] {
  return cluster.record.nodes.map(({ id, zone }) => ({
    id,
    zone,
    instance: instanceOf(cluster, id)?.id ?? null,
    privateAddress: interfaceOf(cluster, id)?.privateAddress ?? null,
    url: urlOf(cluster, id),
  }));
}

export function nodeLines(cluster: DeployedCluster): string[] {
  const rows = describeNodes(cluster).map((node) => Object.values(node).map((value) => value ?? "-"));
  return textTable([["node", "zone", "instance", "private address", "for clients"], ...rows]);
}

/**
 * Waits until there is a leader, and the nodes in `ids` are members and have caught up. Resolves with true, or at once with
 * null if `waitSeconds` is 0. On timeout, prints the last console output of the first missing node, and throws `not-ready`.
 */
export async function awaitHealth(
  context: DeployContext,
  cluster: DeployedCluster,
  ids: readonly NodeName[],
  waitSeconds: number,
): Promise<true | null> {
  if (waitSeconds === 0) return null;
  const pauses = { withinMs: waitSeconds * 1000, firstMs: ASK_EVERY_MS, maxMs: ASK_EVERY_MS };
  const title = ids.length === 1 ? `wait for ${ids[0]}` : "wait for a leader and for all nodes";
  const { health, lacking } = await context.progress.task(title, (note) => {
    const ask = async () => {
      const health = await askCluster(context, cluster);
      const lacking = missing(health, ids) || (await lackingMembers(context, cluster, ids, health));
      note(lacking || `leader: ${health.view.leader?.node ?? "none (quiesced)"}`);
      return { health, lacking };
    };
    return poll(context.tools.pace, ask, { ...pauses, until: ({ lacking }) => lacking === "" });
  });
  if (lacking === "") return true;
  const failing = health.nodes.find(({ id, status }) => ids.includes(id) && status === null)?.id ?? ids[0];
  const instance = failing === undefined ? null : instanceOf(cluster, failing);
  if (instance !== null) {
    context.say(`Latest console output of ${failing} (${instance.id}):`);
    for (const line of await consoleTail(context.account, instance.id)) context.say(`    ${line}`);
  }
  for (const text of ids.flatMap((id) => badVolumeText(context, cluster, health, id) ?? []))
    context.say(text);
  throw new RaftLiteError(
    "not-ready",
    `timed out after ${waitSeconds} s (${lacking}). All resources were kept. \`${context.commandLine("status")}\` shows the nodes, ` +
      `\`${context.commandLine(`logs --node ${failing}`)}\` shows the logs, ` +
      `and \`${context.commandLine("authorize")}\` restores access if your IP address has changed`,
  );
}

async function consoleTail(account: Account, InstanceId: string): Promise<string[]> {
  const read = (Latest: boolean) =>
    account.callIgnoring(/^UnsupportedOperation$/, () =>
      account.ec2.getConsoleOutput({ InstanceId, Latest }),
    );
  try {
    // Only Nitro instances provide the latest console output. Other instances provide a copy from shortly after their start.
    const output = (await read(true)) ?? (await read(false));
    const text = Buffer.from(output?.Output ?? "", "base64").toString("utf8");
    const lines = text.split(/\r?\n/).filter((line) => line.trim() !== "");
    return lines.length === 0 ? ["(no output yet)"] : lines.slice(-CONSOLE_LINES).map(printable);
  } catch (error) {
    return [`(${messageOf(error)})`];
  }
}

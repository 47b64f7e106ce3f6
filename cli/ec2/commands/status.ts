import { textTable } from "../../support/terminal/text-table.ts";
import { costSoFar, dollars } from "../aws/prices.ts";
import type { CommonOptions } from "../context/deploy-context.ts";
import { DeployContext } from "../context/deploy-context.ts";
import type { Tools } from "../context/tools.ts";
import { backupStatus } from "../nodes/backups.ts";
import type { NodeHealth } from "../nodes/health.ts";
import { badVolumeText, showHealth } from "../nodes/health.ts";
import { mixedReleasesText } from "../nodes/releases.ts";
import type { ClusterRecord, DeployedCluster } from "../plan/model.ts";
import { backupFolder } from "../plan/names.ts";
import { hasLostData, instanceOf, lostDataText } from "../plan/plan.ts";

const HEADING = "node,zone,instance,state,address,role,term,commit,lag,version,uptime,cost since start".split(
  ",",
);

/** `raft-lite ec2 status`: shows instances and nodes in one table. Exit code 1 without a quorum. */
export function status(options: CommonOptions, tools: Tools): Promise<number> {
  return DeployContext.run(options, tools, async (context) => {
    const cluster = await context.existing();
    const folder = backupFolder(options.name, cluster.record);
    const [health, backup] = await Promise.all([
      showHealth(context, cluster),
      folder === undefined ? undefined : backupStatus(context, cluster, folder),
    ]);
    const { nodes, view, isUnreachable } = health;
    const now = tools.wallTime();
    const rows = nodes.map((node) => describe(node, cluster, now));
    for (const line of textTable([HEADING, ...rows.map(cellsOf)])) context.say(line);
    for (const { id, reason, status } of nodes) {
      if (reason !== "") context.say(`${id}: ${status === null ? "no response: " : ""}${reason}`);
      // Do not call `hasLostData` if several volumes have the node's id. It may throw `volumes-ambiguous` then, and `status`
      // must still finish.
      const hasSeveral = cluster.volumes.filter(({ node }) => node === id).length > 1;
      const advice =
        !hasSeveral && hasLostData(id, cluster)
          ? lostDataText(id, cluster, (words) => context.commandLine(words))
          : badVolumeText(context, cluster, health, id);
      if (advice !== null) context.say(advice);
    }
    if (isUnreachable) {
      context.say(
        `No node is reachable. If your IP address has changed, run \`${context.commandLine("authorize")}\`.`,
      );
    }
    const mixed = mixedReleasesText(context, cluster);
    if (mixed !== null) context.say(mixed);
    context.remindOfRenewal(cluster);
    if (backup?.lastGood) context.say(`Last good backup: ${backup.lastGood.time}, ${backup.lastGood.url}`);
    for (const warning of backup?.warnings ?? []) context.say(`warning: ${warning}`);
    context.say(view.summary);
    const leader = view.leader?.node ?? null;
    context.document({ region: context.account.region, quorum: view.quorum, leader, nodes: rows, backup });
    return view.quorum ? 0 : 1;
  });
}

type StatusRow = Readonly<Record<string, string | number | null>>;

/** Describes a node for the JSON output. The table has the same fields in the same order. */
function describe(node: NodeHealth, cluster: DeployedCluster, now: number): StatusRow {
  const { record } = cluster;
  const instance = instanceOf(cluster, node.id);
  const launched = instance?.launchedAt ?? null;
  return {
    node: node.id,
    zone: record.nodes.find(({ id }) => id === node.id)?.zone ?? "",
    instance: instance?.id ?? null,
    state: instance?.state ?? null,
    url: node.url,
    role: node.status?.state ?? null,
    term: node.status?.term ?? null,
    commitIndex: node.status?.commitIndex ?? null,
    lag: node.lag,
    version: versionOf(instance?.bundle ?? null, record),
    uptimeSeconds: launched === null ? null : Math.max(0, Math.round((now - Date.parse(launched)) / 1000)),
    usdSoFar:
      instance === null || launched === null
        ? null
        : costSoFar(
            {
              ...record,
              nodes: 1,
              instanceType: instance.instanceType,
              subnetAddresses: instance.hasPublicAddress ? 1 : 0,
            },
            launched,
            now,
          ),
  };
}

/** Formats the version and hash of the release that was last installed on an instance. */
function versionOf(sha256: string | null, { bundle, previousBundle }: ClusterRecord): string | null {
  if (sha256 === null) return null;
  const known = [bundle, previousBundle].find((one) => one?.sha256 === sha256);
  return `${known ? `${known.version} ` : ""}${sha256.slice(0, 12)}`;
}

function cellsOf(row: StatusRow): string[] {
  // AWS reports only an instance's last start, so the uptime and cost of a stopped instance are unknown.
  const isRunning = row.state === "running" || row.state === "pending";
  return Object.entries(row).map(([name, value]) => {
    if (value === null) return "-";
    if (name === "uptimeSeconds") return isRunning ? durationText(Number(value)) : "-";
    if (name === "usdSoFar") return isRunning ? dollars(Number(value)) : "-";
    return String(value);
  });
}

/** Formats a duration as `3d 4h`, `5h 12m`, `40m` or `12s`. */
function durationText(seconds: number): string {
  const minutes = Math.floor(seconds / 60);
  const hours = Math.floor(minutes / 60);
  if (hours >= 24) return `${Math.floor(hours / 24)}d ${hours % 24}h`;
  if (hours > 0) return `${hours}h ${minutes % 60}m`;
  return minutes > 0 ? `${minutes}m` : `${seconds}s`;
}

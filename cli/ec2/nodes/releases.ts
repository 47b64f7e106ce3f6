import { RaftLiteError } from "../../../shared/errors.ts";
import { mayBePeer, OLDEST_PEER } from "../../../shared/release.ts";
import type { DeployContext } from "../context/deploy-context.ts";
import type { BundleName, DeployedCluster } from "../plan/model.ts";
import type { NodeName } from "../plan/names.ts";
import { instanceOf } from "../plan/plan.ts";
import type { ClusterHealth } from "./health.ts";

/**
 * Returns the nodes with a running or starting instance whose release cannot share a cluster with `wanted`. The record knows only the
 * last two bundles, so for another one the node's own report counts.
 */
export function incompatibleNodes(
  cluster: DeployedCluster,
  wanted: BundleName,
  health?: ClusterHealth,
): NodeName[] {
  const { nodes, bundle, previousBundle } = cluster.record;
  return nodes.flatMap(({ id }) => {
    const instance = instanceOf(cluster, id);
    if (instance?.state !== "running" && instance?.state !== "pending") return [];
    const known =
      [bundle, previousBundle].find((one) => one?.sha256 === instance.bundle) ??
      health?.nodes.find((node) => node.id === id)?.status;
    return known && mayBePeer(known.version) !== mayBePeer(wanted.version) ? id : [];
  });
}

/** Returns the command that finishes an update across `OLDEST_PEER`, with its reason, or null if none is unfinished. */
export function mixedReleasesText(context: DeployContext, cluster: DeployedCluster): string | null {
  const { bundle, isRolledBack } = cluster.record;
  const ids = incompatibleNodes(cluster, bundle);
  if (ids.length === 0) return null;
  return (
    `the cluster's release is ${bundle.version}, but it is not installed on ${ids.join(", ")} yet, and releases before ` +
    `${OLDEST_PEER} cannot run beside later ones: run \`${context.commandLine(isRolledBack ? "update --rollback" : "update")}\` first`
  );
}

/** Throws if some nodes would refuse the node that a command is about to start or to wait for. */
export function refuseMixedReleases(context: DeployContext, cluster: DeployedCluster): void {
  const text = mixedReleasesText(context, cluster);
  if (text !== null) throw new RaftLiteError("mixed-releases", text);
}

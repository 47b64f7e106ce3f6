import { randomBytes } from "node:crypto";
import { RaftLiteError } from "../../shared/errors.ts";
import type { Account } from "./account.ts";
import type { BundleName, ClusterRecord, FoundResources } from "./model.ts";
import type { NodeName } from "./names.ts";
import { findNetwork, zonesOffering } from "./network.ts";
import { placeNodes } from "./placement.ts";
import { volumeOf } from "./plan.ts";

/** What the user asks of a cluster; undefined for each flag that is not given. */
export interface RequestedCluster {
  readonly nodes?: 3 | 5 | undefined;
  readonly instanceType?: string | undefined;
  readonly dataGb?: number | undefined;
  readonly subnets?: readonly string[] | undefined;
  /** No public addresses. */
  readonly private?: boolean | undefined;
}

export const DEFAULT_NODES = 3;
export const DEFAULT_INSTANCE_TYPE = "t3.small";
const DEFAULT_DATA_GB = 10;

/**
 * Throws a one-line error for the first requested setting that conflicts with the existing cluster. The settings of the
 * first `up` are changed only by other commands, if at all.
 */
export function checkRequested(
  record: ClusterRecord,
  requested: RequestedCluster,
  { cluster, commandLine }: Account,
): void {
  const refuse = (message: string): never => {
    throw new RaftLiteError("cluster-differs", `the cluster ${cluster} ${message}`);
  };
  const { nodes, instanceType, dataGb, subnets, private: isPrivate } = requested;
  if (nodes !== undefined && nodes < record.nodes.length) {
    refuse(
      `has ${record.nodes.length} nodes, and none is taken away: leave --nodes away, or choose another --name for a cluster of ${nodes}`,
    );
  }
  if (instanceType !== undefined && instanceType !== record.instanceType) {
    refuse(
      `runs on ${record.instanceType}: leave --instance-type away, or change one node after the other with \`${commandLine(`replace NODE --instance-type ${instanceType}`)}\``,
    );
  }
  if (dataGb !== undefined && dataGb !== record.dataGb) {
    refuse(`has data volumes of ${record.dataGb} GB: leave --data-gb away, or choose another --name`);
  }
  const used = new Set(record.nodes.map(({ subnetId }) => subnetId));
  const others = subnets?.filter((id) => !used.has(id)) ?? [];
  if (others.length > 0) {
    refuse(
      `lives in ${[...used].join(", ")} and not in ${others.join(", ")}: leave --subnets away, or choose another --name`,
    );
  }
  if (isPrivate !== undefined && isPrivate !== record.isPrivate) {
    refuse(
      record.isPrivate
        ? "has no public addresses, and that stays: choose another --name for one that has"
        : "has public addresses: leave --private away, or choose another --name",
    );
  }
}

/** Builds the record of a new cluster. The cluster adopts data volumes that an earlier cluster of the same name left behind. */
export async function recordOfNew(
  account: Account,
  requested: RequestedCluster,
  found: FoundResources,
  bundle: BundleName,
  now: number,
): Promise<ClusterRecord> {
  const kept = new Map<NodeName, string>();
  for (const id of new Set(found.volumes.flatMap(({ node }) => node ?? []).sort())) {
    const volume = volumeOf(found, id);
    if (volume !== null) kept.set(id, volume.zone);
  }
  const nodes = requested.nodes ?? (kept.size === 5 ? 5 : DEFAULT_NODES);
  if (kept.size > 0 && kept.size !== nodes) {
    const list = found.volumes.map(({ id, node }) => `${id} (${node ?? "of no node"})`).join(", ");
    throw new RaftLiteError(
      "data-volumes-kept",
      `an earlier cluster of this name has left the data volumes ${list}, and a cluster of ${nodes} nodes needs all of its own or none: ` +
        `say --nodes as it was, delete them with \`${account.commandLine("destroy --delete-data")}\`, or choose another --name`,
    );
  }
  const instanceType = requested.instanceType ?? DEFAULT_INSTANCE_TYPE;
  const [network, offered] = await Promise.all([
    findNetwork(account, requested.subnets ?? []),
    zonesOffering(account, instanceType),
  ]);
  const placed = placeNodes({
    nodes,
    subnets: network.subnets,
    offered,
    instanceType,
    kept,
    line: account.commandLine,
  });
  const keptGb = Math.max(...found.volumes.flatMap(({ node, sizeGb }) => (node === null ? [] : sizeGb)));
  if (kept.size > 0 && requested.dataGb !== undefined && requested.dataGb !== keptGb) {
    throw new RaftLiteError(
      "data-volumes-kept",
      `an earlier cluster of this name has left data volumes of ${keptGb} GB, which this one takes over: ` +
        `leave --data-gb away, delete them with \`${account.commandLine("destroy --delete-data")}\`, or choose another --name`,
    );
  }
  return {
    format: 1,
    uid: randomBytes(6).toString("hex"),
    vpcId: network.vpcId,
    nodes: placed,
    instanceType,
    dataGb: kept.size > 0 ? keptGb : (requested.dataGb ?? DEFAULT_DATA_GB),
    isPrivate: requested.private ?? false,
    // A new cluster uses TLS. If instances remain from a cluster whose record was deleted, keep their setting: they use TLS
    // if a CA or certificate is stored.
    hasTls:
      found.instances.every(({ state }) => state === "shutting-down") ||
      (found.tls?.ca ?? found.tls?.hosts) != null,
    bundle,
    previousBundle: null,
    isRolledBack: false,
    createdAt: new Date(now).toISOString(),
  };
}

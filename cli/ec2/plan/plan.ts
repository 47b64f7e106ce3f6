import { RaftLiteError } from "../../../shared/errors.ts";
import type {
  BundleName,
  ClusterRecord,
  FoundAddress,
  FoundInstance,
  FoundInterface,
  FoundResources,
  FoundVolume,
  PlacedNode,
  Rejoin,
} from "./model.ts";
import type { Ec2Line, NodeName } from "./names.ts";
import { nameTaken, rankOf } from "./names.ts";
import { ARCHITECTURES } from "./node-release.ts";
import type { DeployPlan, DeployStep } from "./steps.ts";

/** Plans the steps that turn a cluster's existing resources into the desired ones. */

/** The state that `up` is to reach. */
export interface Wanted {
  readonly record: ClusterRecord;
  /** The CIDR blocks from which clients may connect, or null to keep the current rules. */
  readonly clientCidrs: readonly string[] | null;
  /** The inline policy of the instances' role. */
  readonly rolePolicy: string;
  /** A node that gets a new volume and instance although its data is lost. Set only by `replace --keep-id`. */
  readonly rejoining?: NodeName | undefined;
  /** Builds the shell commands that messages suggest. */
  readonly line: Ec2Line;
  readonly region: string;
}

/**
 * Returns the ordered steps from the existing resources to the desired cluster. A pure function. Matching resources are
 * kept, and resources that the user has added are not touched. Throws a one-line error if the cluster cannot be created.
 */
export function planUp(wanted: Wanted, found: FoundResources): DeployPlan {
  if (found.foreign[0] !== undefined) throw nameTaken(found.foreign[0]);
  const { record, rejoining, line } = wanted;
  requireIamAnswer(record, found);
  const lost = record.nodes.map(({ id }) => id).filter((id) => id !== rejoining && hasLostData(id, found));
  const nodes = record.nodes.filter(({ id }) => !lost.includes(id));
  // Joining nodes start last, because they need a running cluster.
  const joiningLast = nodes.toSorted((a, b) => Number(isNewcomer(a, found)) - Number(isNewcomer(b, found)));
  const places = nodes.flatMap((node) => planPlace(record, node, found));
  const needsCertificate =
    places.some(({ kind }) => kind === "create-interface" || kind === "allocate-address") ||
    nodes.some(({ id }) => !isCertified(found, id));
  const steps: DeployStep[] = [
    ...planIdentity(wanted, found),
    ...planGroup(wanted, found),
    ...planFormerNodes(record, found),
    ...places,
    ...(record.hasTls && needsCertificate ? [{ kind: "write-certificate" as const }] : []),
    ...joiningLast.flatMap((node) => planInstance(node, found)),
  ];
  // Throw for a node with lost data only if there is nothing else to do. Otherwise repair the other nodes first, because
  // replacing the lost node requires a majority.
  if (steps.length === 0 && rejoining === undefined)
    for (const node of lost) refuseLostData(node, found, line);
  const notes = [
    ...lost.map((node) => lostDataText(node, found, line)),
    ...notesOnCredentials(wanted, found),
  ];
  if (record.instanceProfile !== undefined && steps.some(({ kind }) => kind === "run-instance")) {
    notes.push(
      `the instances will use the existing profile ${record.instanceProfile}, with all of its role's permissions: ` +
        "it may be able to read the CA's key and the secrets of other clusters",
    );
  }
  for (const rule of found.group?.rules ?? []) {
    if (rule.kind !== "other") continue;
    notes.push(`the security group has a rule that raft-lite does not manage: ${rule.text}`);
  }
  for (const { id, node, state } of found.instances) {
    if (state === "shutting-down" || (node !== null && instanceOf(found, node)?.id === id)) continue;
    notes.push(
      `the instance ${id} has the cluster's tag but does not belong to any node: ` +
        `remove its tags, or \`${line("destroy")}\` will terminate it too`,
    );
  }
  for (const { id, instanceType, node } of found.instances) {
    if (node === null || instanceType === record.instanceType) continue;
    notes.push(
      `${node} (${id}) is a ${instanceType}, not a ${record.instanceType}: run \`${line(`replace ${node}`)}\` to change it`,
    );
  }
  return { steps, notes, lost };
}

/** Throws IAM's refusal if the cluster has a role of its own, because the plan would have to guess whether that exists. */
function requireIamAnswer(record: ClusterRecord | null, { iamRefusal }: FoundResources): void {
  if (iamRefusal !== undefined && record !== null && record.instanceProfile === undefined) throw iamRefusal;
}

/** Returns warnings about a missing secret or profile. Both can be recreated, but running instances do not get the new ones. */
function notesOnCredentials(
  { record, line, region }: Wanted,
  { hasSecret, profile, instances }: FoundResources,
): string[] {
  if (instances.length === 0) return [];
  const notes: string[] = [];
  if (!hasSecret) {
    notes.push(
      "the cluster secret is missing and will be recreated. Nodes load it on restart and cannot talk to nodes with the old one, so " +
        "restart them all at once: " +
        `aws ec2 reboot-instances --instance-ids ${instances.map(({ id }) => id).join(" ")} --region ${region}`,
    );
  }
  if (profile === null && record.instanceProfile === undefined) {
    const nodes = instances.flatMap(({ node }) => node ?? []);
    notes.push(
      `the instance profile is missing and will be recreated. ${nodes.join(", ")} still use the old one, which grants no permissions, ` +
        `so replace their instances one at a time: \`${line("replace NODE")}\``,
    );
  }
  return notes;
}

function planIdentity({ record, rolePolicy }: Wanted, found: FoundResources): DeployStep[] {
  const steps: DeployStep[] = [];
  if (JSON.stringify(found.record) !== JSON.stringify(record)) {
    steps.push({ kind: "write-record", record, isNew: found.record === null });
  }
  if (!found.hasSecret) steps.push({ kind: "create-secret" });
  if (record.hasTokens && found.tokens === undefined) steps.push({ kind: "create-tokens" });
  if (found.bucket === null) steps.push({ kind: "create-bucket" });
  if (!found.bucket?.isTagged) steps.push({ kind: "tag-bucket" });
  steps.push(...planUploads(record.bundle, found), ...planBackup(record, found));
  if (record.instanceProfile !== undefined) return steps;
  if (found.role === null) steps.push({ kind: "create-role" });
  if (found.role?.policy !== rolePolicy) steps.push({ kind: "write-role-policy" });
  if (found.profile === null) steps.push({ kind: "create-profile" });
  if (!found.profile?.hasRole) steps.push({ kind: "add-role-to-profile" });
  return steps;
}

/** Plans the upload of what the bucket lacks of a bundle and its Node. */
export function planUploads(bundle: BundleName, { bucket }: FoundResources): DeployStep[] {
  const lacks = (sha256: string): boolean => !bucket?.bundles.includes(sha256);
  const { node: release } = bundle;
  const steps = ARCHITECTURES.flatMap((architecture): DeployStep[] =>
    release && lacks(release.sha256[architecture]) ? [{ kind: "upload-node", release, architecture }] : [],
  );
  return lacks(bundle.sha256) ? [...steps, { kind: "upload-bundle", bundle }] : steps;
}

/** Keeps the backup of `up --restore` in the bucket for as long as the cluster is not founded. */
export function planBackup({ restore, isFounded }: ClusterRecord, { bucket }: FoundResources): DeployStep[] {
  if (restore === undefined) return [];
  const { sha256 } = restore;
  if (isFounded) return bucket?.hasBackup ? [{ kind: "delete-backup", sha256 }] : [];
  return bucket?.hasBackup ? [] : [{ kind: "upload-backup", sha256 }];
}

function planGroup({ record, clientCidrs }: Wanted, found: FoundResources): DeployStep[] {
  const { group } = found;
  const steps: DeployStep[] = group === null ? [{ kind: "create-group", vpcId: record.vpcId }] : [];
  const isOpen = group?.rules.some(({ kind }) => kind === "peers");
  if (!isOpen) steps.push({ kind: "open-port", rule: { kind: "peers" } });
  return [...steps, ...planAuthorize(clientCidrs ?? [], true, found)];
}

/**
 * Whether `node` has been replaced: the cluster's record lacks its id, but has a higher one. An id above all recorded ids
 * belongs to a node that a concurrent run is adding; that run's update of the record is not visible yet.
 */
export function isFormerNode(node: NodeName | null, { nodes }: ClusterRecord): node is NodeName {
  if (node === null || nodes.some(({ id }) => id === node)) return false;
  return nodes.some(({ id }) => rankOf(id) > rankOf(node));
}

/** Whether the node is to join the others and was never started. */
export function isNewcomer({ id, joins }: PlacedNode, found: FoundResources): boolean {
  return joins !== undefined && (interfaceOf(found, id)?.generation ?? 0) === 0;
}

/**
 * Plans the cleanup of replaced nodes. Their network interfaces stay until `destroy`: the other nodes still list those
 * private addresses, and would reject a different node there.
 */
function planFormerNodes(
  record: ClusterRecord,
  { instances, addresses, volumes }: FoundResources,
): DeployStep[] {
  const living = instances.filter(
    ({ node, state }) => isFormerNode(node, record) && state !== "shutting-down",
  );
  return [
    ...(living.length > 0 ? [{ kind: "terminate-instances" as const, instances: living }] : []),
    ...addresses
      .filter(({ node }) => isFormerNode(node, record))
      .map(({ allocationId, address }): DeployStep => ({ kind: "release-address", allocationId, address })),
    ...volumes.flatMap(({ id: volumeId, node }): DeployStep[] =>
      isFormerNode(node, record) ? [{ kind: "retire-volume", node, volumeId }] : [],
    ),
  ];
}

/** Plans the resources that outlive a node's instance: its addresses and its data volume. */
function planPlace(record: ClusterRecord, placed: PlacedNode, found: FoundResources): DeployStep[] {
  const node = placed.id;
  const steps: DeployStep[] = [];
  const own = interfaceOf(found, node);
  if (own === null) steps.push({ kind: "create-interface", node });
  if (own === null ? placed.privateAddress === null : own.privateAddress !== placed.privateAddress) {
    steps.push({ kind: "record-address", node });
  }
  const address = addressOf(found, node);
  if (!record.isPrivate) {
    if (address === null) steps.push({ kind: "allocate-address", node });
    if (address === null || address.interfaceId === null || address.interfaceId !== own?.id) {
      steps.push({ kind: "associate-address", node });
    }
  }
  // Release surplus Elastic IPs. AllocateAddress has no idempotency token, so an interrupted run may have allocated a second
  // address. A cluster that became private after a refused `up` needs none.
  const kept = record.isPrivate && instanceOf(found, node) === null ? null : address;
  for (const extra of found.addresses.filter((one) => one.node === node && one !== kept)) {
    steps.push({ kind: "release-address", allocationId: extra.allocationId, address: extra.address });
  }
  if (volumeOf(found, node) === null) steps.push({ kind: "create-volume", node });
  return steps;
}

/**
 * Whether the node has run before, and its volume is gone or was abandoned. The cluster rejects such a node, because its
 * votes and entries are lost.
 */
export function hasLostData(node: NodeName, found: FoundResources): boolean {
  if (rejoinOf(found, node)?.stage === "asked") return true;
  return volumeOf(found, node) === null && (interfaceOf(found, node)?.generation ?? 0) > 0;
}

export function rejoinOf({ record }: FoundResources, node: NodeName): Rejoin | undefined {
  return record?.nodes.find(({ id }) => id === node)?.rejoin;
}

/** Returns the advice for a node for which `hasLostData` is true. */
export function lostDataText(node: NodeName, found: FoundResources, line: Ec2Line): string {
  const keepId = `\`${line(`replace ${node} --keep-id`)}\``;
  if (rejoinOf(found, node)?.stage === "asked") {
    return `${node} has not finished rejoining with an empty volume: run ${keepId} to resume`;
  }
  return (
    `the data volume of ${node} is missing, and the cluster rejects a node that returns without its data. ` +
    `If the other nodes have a majority, run \`${line(`replace ${node}`)}\` to replace it with a new node, ` +
    `or ${keepId} to rejoin it with the same id and addresses`
  );
}

/** Throws `data-volume-lost` for a node that has run and whose volume is gone. */
export function refuseLostData(node: NodeName, found: FoundResources, line: Ec2Line): void {
  if (hasLostData(node, found)) throw new RaftLiteError("data-volume-lost", lostDataText(node, found, line));
}

function planInstance({ id: node }: PlacedNode, found: FoundResources): DeployStep[] {
  const own = interfaceOf(found, node);
  const instance = instanceOf(found, node);
  const volume = volumeOf(found, node);
  const steps: DeployStep[] = [];
  if (instance === null || instance.state === "shutting-down") {
    steps.push({ kind: "run-instance", node });
  } else if (instance.state === "stopped" || instance.state === "stopping") {
    steps.push({ kind: "start-instance", node, instanceId: instance.id });
  }
  if (steps[0]?.kind === "run-instance" || volume === null || volume.instanceId !== instance?.id) {
    steps.push({ kind: "attach-volume", node });
  }
  if (own !== null && own.replaced !== null) steps.push({ kind: "end-replacement", node });
  return steps;
}

/**
 * Plans the steps of `ec2 replace` that terminate the old instance. `planUp` then plans the new instance. Returns no steps
 * if an interrupted run has already terminated the old one.
 */
export function planReplace(node: NodeName, found: FoundResources): DeployStep[] {
  const own = interfaceOf(found, node);
  const instance = instanceOf(found, node);
  if (instance === null) return [];
  const ending: DeployStep = { kind: "terminate-instances", instances: [{ id: instance.id, node }] };
  if (own === null || own.replaced === instance.id) return [ending];
  if (own.replaced !== null) return [];
  return [{ kind: "begin-replacement", node, instanceId: instance.id }, ending];
}

/** Plans the rules that admit clients from `cidrs`. Other client rules are removed, unless `keepOthers` is set. */
export function planAuthorize(
  cidrs: readonly string[],
  keepOthers: boolean,
  { group }: FoundResources,
): DeployStep[] {
  const rules = (group?.rules ?? []).filter((rule) => rule.kind === "clients");
  const added = cidrs.filter((cidr) => !rules.some((rule) => rule.cidr === cidr));
  const removed = keepOthers ? [] : rules.filter(({ cidr }) => !cidrs.includes(cidr));
  return [
    ...added.map((cidr): DeployStep => ({ kind: "open-port", rule: { kind: "clients", cidr } })),
    ...removed.map((rule): DeployStep => ({ kind: "close-port", rule })),
  ];
}

/**
 * Plans the deletion of all resources. Each is deleted after the resources that use it, and the record last, so that an
 * interrupted run can be resumed.
 */
export function planDestroy(found: FoundResources, deleteData: boolean): DeployStep[] {
  requireIamAnswer(found.record, found);
  const steps: DeployStep[] = [];
  const instances = found.instances.map(({ id, node }) => ({ id, node }));
  if (instances.length > 0) steps.push({ kind: "terminate-instances", instances });
  for (const { allocationId, address } of found.addresses) {
    steps.push({ kind: "release-address", allocationId, address });
  }
  for (const { id, node } of found.interfaces) {
    steps.push({ kind: "delete-interface", interfaceId: id, node });
  }
  for (const { id, node, sizeGb } of deleteData ? found.volumes : []) {
    steps.push({ kind: "delete-volume", volumeId: id, node, sizeGb });
  }
  if (found.group !== null) steps.push({ kind: "delete-group", groupId: found.group.id });
  if (found.profile !== null) steps.push({ kind: "delete-profile" });
  if (found.role !== null) steps.push({ kind: "delete-role" });
  if (found.bucket !== null) steps.push({ kind: "delete-bucket" });
  if (found.tls?.hosts) steps.push({ kind: "delete-certificate" });
  if (found.tls?.ca) steps.push({ kind: "delete-ca" });
  if (found.hasSecret) steps.push({ kind: "delete-secret" });
  // The tokens stay with the data, so that a later `up` protects it again.
  const keepsData = !deleteData && found.volumes.length > 0;
  if (found.tokens !== undefined && !keepsData) steps.push({ kind: "delete-tokens" });
  if (found.record !== null) steps.push({ kind: "delete-record" });
  return steps;
}

/** The IP addresses that the node has so far. */
export function hostsOfNode(found: FoundResources, node: NodeName): string[] {
  const hosts = [interfaceOf(found, node)?.privateAddress, addressOf(found, node)?.address];
  return hosts.filter((host) => host !== undefined);
}

/** Whether the certificate names the node, and is not due for renewal. */
export function isCertified(found: FoundResources, node: NodeName): boolean {
  if (found.tls?.endsOn !== undefined) return false;
  return hostsOfNode(found, node).every((host) => found.tls?.hosts?.includes(host));
}

export function interfaceOf(found: FoundResources, node: NodeName): FoundInterface | null {
  const own = found.interfaces.filter((one) => one.node === node);
  return own.find(({ instanceId }) => instanceId !== null) ?? own[0] ?? null;
}

/** The node's public address: the one in use, or else its first. */
export function addressOf(found: FoundResources, node: NodeName): FoundAddress | null {
  const own = found.addresses.filter((one) => one.node === node);
  return own.find(({ interfaceId }) => interfaceId !== null) ?? own[0] ?? null;
}

/**
 * Returns the node's data volume, or null. Throws if several volumes have the node's id, unless exactly one is attached:
 * only the user knows which holds the data.
 */
export function volumeOf(found: FoundResources, node: NodeName): FoundVolume | null {
  const own = found.volumes.filter((one) => one.node === node);
  if (own.length <= 1) return own[0] ?? null;
  const used = own.filter(({ instanceId }) => instanceId !== null);
  if (used.length === 1) return used[0] ?? null;
  throw new RaftLiteError(
    "volumes-ambiguous",
    `${own.length} data volumes are tagged with the id ${node} (${own.map(({ id }) => id).join(", ")}): ` +
      "remove the raft-id tag from those that do not belong to the node",
  );
}

/**
 * Returns the node's live instance, or else one that is shutting down. Among several, it prefers the instance on the node's
 * interface. There may be several, because "Launch more like this" in the AWS console copies tags.
 */
export function instanceOf(found: FoundResources, node: NodeName): FoundInstance | null {
  const own = found.instances.filter((one) => one.node === node);
  const living = own.filter(({ state }) => state !== "shutting-down");
  const attached = interfaceOf(found, node)?.instanceId;
  return living.find(({ id }) => id === attached) ?? living[0] ?? own[0] ?? null;
}

/** Returns the resources as they will be after these instances are terminated, with their interfaces and volumes detached. */
export function withoutInstances(found: FoundResources, ids: readonly string[]): FoundResources {
  const freed = <T extends { readonly instanceId: string | null }>(one: T): T =>
    one.instanceId !== null && ids.includes(one.instanceId) ? { ...one, instanceId: null } : one;
  return {
    ...found,
    instances: found.instances.filter(({ id }) => !ids.includes(id)),
    interfaces: found.interfaces.map(freed),
    volumes: found.volumes.map(freed),
  };
}

import { X509Certificate } from "node:crypto";
import type {
  Filter,
  Instance,
  IpPermission,
  NetworkInterface,
  SecurityGroup,
  Tag,
  Volume,
} from "@aws-sdk/client-ec2";
import type { GetParameterRequest } from "@aws-sdk/client-ssm";
import { certificatesOf, endOf, hostsOf, keyText, privateKeyOf } from "../../../ec2-node/tls/pem-files.ts";
import { hasCode } from "../../../shared/errors.ts";
import type { Issued } from "../../certs/issue.ts";
import type {
  ClusterRecord,
  FoundAddress,
  FoundGroup,
  FoundInstance,
  FoundInterface,
  FoundResources,
  FoundTls,
  FoundVolume,
  IngressRule,
} from "../plan/model.ts";
import type { NodeName } from "../plan/names.ts";
import {
  BACKUP_KEY_PREFIX,
  BUNDLE_TAG,
  CLIENT_PORT,
  CLUSTER_TAG,
  GENERATION_TAG,
  isNodeId,
  NODE_TAG,
  PEER_PORT,
  REPLACED_TAG,
} from "../plan/names.ts";
import { readRecord } from "../plan/record.ts";
import type { Account } from "./account.ts";
import { awsCode, httpStatus } from "./explain.ts";
import { poll } from "./pace.ts";

const TAGS_WITHIN_MS = 30_000;

/**
 * Finds the cluster's resources by tag and by name. Changes nothing. Throws RaftLiteErrors of one line each. `givenProfile`
 * stands in for the record's instance profile while there is no record.
 */
export async function discover(account: Account, givenProfile?: string): Promise<FoundResources> {
  const recorded = findRecord(account);
  const identified: Promise<FoundIdentity> = recorded.then((one) => {
    const profile = one === null ? givenProfile : one.instanceProfile;
    return profile === undefined ? findIdentity(account) : NO_IDENTITY;
  });
  const [record, secret, bucket, identity, group, interfaces, volumes, addresses, instances] =
    await allLookups([
      recorded,
      // Check only that the secret exists. It is not decrypted, because only the nodes need its value.
      findParameter(account, { Name: account.names.secret }),
      findBucket(account),
      identified,
      findGroup(account),
      findInterfaces(account),
      findVolumes(account),
      findAddresses(account),
      findInstances(account),
    ]);
  // An untagged security group with the cluster's name would count as a name conflict. But if the cluster's record exists,
  // the group was most likely just created, so wait for AWS to show its tags.
  const shown = record === null || !group.isUntagged ? group : await awaitTags(account);
  // Skip these lookups for a cluster without TLS: the IAM policy of an earlier version does not allow reading their
  // parameters.
  const mayRead = record === null || record.hasTls;
  const [tls, tokens] = await Promise.all([
    mayRead ? findTls(account) : undefined,
    mayRead || record.hasTokens ? findTokens(account) : undefined,
  ]);
  return {
    record,
    hasSecret: secret !== undefined,
    ...(tls !== undefined && { tls }),
    ...(tokens !== undefined && { tokens }),
    bucket,
    ...identity,
    group: shown.own,
    interfaces,
    volumes,
    addresses,
    instances,
    foreign: [...identity.foreign, ...shown.foreign],
  };
}

/**
 * Like `Promise.all`, but a denial gives way to an error that explains more. For example, S3 denies a HEAD request without a
 * reason, while other services say that a lab's session has ended.
 */
async function allLookups<const T extends readonly Promise<unknown>[]>(lookups: T) {
  const ignoreDenial = (error: unknown) => hasCode(error, "not-permitted") || Promise.reject(error);
  await Promise.all(lookups.map((one) => one.catch(ignoreDenial)));
  return Promise.all(lookups);
}

/**
 * The result of a lookup by name. `own` is the resource with the cluster's tag. `foreign` describes resources with that name
 * but without the tag.
 */
interface Named<T> {
  readonly own: T | null;
  readonly foreign: readonly string[];
}

const NOTHING = { own: null, foreign: [] } as const;

/** Returns the cluster's record, or null if there is none. Throws `record-unreadable`. */
export async function findRecord(account: Account): Promise<ClusterRecord | null> {
  const text = await findParameter(account, { Name: account.names.record });
  return text === undefined ? null : readRecord(text, account.names.record, account.commandLine);
}

/** Returns the cluster's token list, or undefined if there is none. */
export function findTokens(account: Account): Promise<string | undefined> {
  return findParameter(account, { Name: account.names.tokens, WithDecryption: true });
}

/** Returns the value of an SSM parameter, or undefined if the parameter does not exist. */
export async function findParameter(account: Account, input: GetParameterRequest) {
  const found = await account.callIgnoring(/^ParameterNotFound$/, () => account.ssm.getParameter(input));
  return found?.Parameter?.Value;
}

/**
 * A marker at the start of the certificate's SSM parameter. It is removed once the running nodes have been told to fetch the
 * new certificate.
 */
export const NOT_FETCHED = "Not fetched yet\n";

interface StoredCertificate extends Issued {
  readonly isFetched: boolean;
}

/**
 * Reads the key and the first certificate from an SSM parameter. Returns null if the parameter is missing. Throws
 * `bad-tls-file`.
 */
export async function findIssued(
  account: Account,
  which: "ca" | "certificate",
): Promise<StoredCertificate | null> {
  const Name = account.names[which];
  const text = await findParameter(account, { Name, WithDecryption: true });
  if (text === undefined) return null;
  const file = { name: `the SSM parameter ${Name}`, text };
  return {
    cert: String(certificatesOf(file)[0]),
    key: keyText(privateKeyOf(file)),
    isFetched: !text.startsWith(NOT_FETCHED),
  };
}

/**
 * How long before its expiry the nodes' certificate is due for renewal. The margin is a year, because only `ec2 up` and `ec2
 * replace` renew the certificate, and users may run them rarely.
 */
const RENEW_BEFORE_MS = 365 * 24 * 3_600_000;

async function findTls(account: Account): Promise<FoundTls> {
  const [ca, node] = await Promise.all([findIssued(account, "ca"), findIssued(account, "certificate")]);
  if (node === null) return { ca: ca?.cert ?? null, hosts: null };
  const certificate = new X509Certificate(node.cert);
  const isSigned = ca !== null && certificate.verify(new X509Certificate(ca.cert).publicKey);
  const isDue = endOf(certificate) - Date.now() < RENEW_BEFORE_MS;
  return {
    ca: ca?.cert ?? null,
    hosts: isSigned && node.isFetched ? hostsOf(certificate) : [],
    ...(isDue && { endsOn: certificate.validToDate.toISOString().slice(0, 10) }),
  };
}

async function findBucket(account: Account): Promise<FoundResources["bucket"]> {
  const { bucket } = account;
  // A response to HEAD has no body, and so no error code. Its status is used instead.
  const ignoreAbsence = (error: unknown): undefined => {
    if (httpStatus(error) !== 404 && awsCode(error) !== "NoSuchBucket") throw error;
  };
  const subject = `the bucket ${bucket.Bucket}, which may belong to another account`;
  const head = await account.call(() => account.s3.headBucket(bucket).catch(ignoreAbsence), { subject });
  if (head === undefined) return null;
  const tagging = await account.callIgnoring(/^NoSuchTagSet|^NoSuchBucket$/, () =>
    account.s3.getBucketTagging(bucket),
  );
  const pages = await Array.fromAsync(account.s3.paginateListObjectsV2({ ...bucket, Prefix: "bundles/" }));
  const keys = pages.flatMap(({ Contents = [] }) => Contents).map(({ Key = "" }) => Key);
  return {
    isTagged: isOwn(account, tagging?.TagSet),
    bundles: keys.flatMap((key) => /^bundles\/([0-9a-f]{64})\./.exec(key)?.[1] ?? []),
    hasBackup: keys.some((key) => key.startsWith(BACKUP_KEY_PREFIX)),
  };
}

type FoundIdentity = Pick<FoundResources, "role" | "profile" | "foreign" | "iamRefusal">;

const NO_IDENTITY: FoundIdentity = { role: null, profile: null, foreign: [] };

async function findIdentity(account: Account): Promise<FoundIdentity> {
  try {
    const [role, profile] = await allLookups([findRole(account), findProfile(account)]);
    return { role: role.own, profile: profile.own, foreign: [...role.foreign, ...profile.foreign] };
  } catch (error) {
    if (!hasCode(error, "not-permitted")) throw error;
    return { ...NO_IDENTITY, iamRefusal: error };
  }
}

async function findRole(account: Account): Promise<Named<{ policy: string | null }>> {
  const { role, policy } = account.names;
  const found = await account.callIgnoring(/^NoSuchEntity/, () => account.iam.getRole({ RoleName: role }));
  if (found === undefined) return NOTHING;
  if (!isOwn(account, found.Role?.Tags)) return { own: null, foreign: [`the IAM role ${role}`] };
  const document = await account.callIgnoring(/^NoSuchEntity/, () =>
    account.iam.getRolePolicy({ RoleName: role, PolicyName: policy }),
  );
  const text = document?.PolicyDocument;
  return { own: { policy: text === undefined ? null : decodeURIComponent(text) }, foreign: [] };
}

async function findProfile(account: Account): Promise<Named<{ hasRole: boolean }>> {
  const { profile, role } = account.names;
  const found = await account.callIgnoring(/^NoSuchEntity/, () =>
    account.iam.getInstanceProfile({ InstanceProfileName: profile }),
  );
  if (found === undefined) return NOTHING;
  const { Tags, Roles = [] } = found.InstanceProfile ?? {};
  if (!isOwn(account, Tags)) return { own: null, foreign: [`the instance profile ${profile}`] };
  return { own: { hasRole: Roles.some(({ RoleName }) => RoleName === role) }, foreign: [] };
}

interface NamedGroup extends Named<FoundGroup> {
  /** Whether a security group with the cluster's group name has no tags at all. */
  readonly isUntagged: boolean;
}

/** Polls until every security group with the cluster's group name has tags. After the timeout, resolves with the last result. */
function awaitTags(account: Account): Promise<NamedGroup> {
  const until = ({ isUntagged }: NamedGroup): boolean => !isUntagged;
  return poll(account.pace, () => findGroup(account), { withinMs: TAGS_WITHIN_MS, until });
}

async function findGroup(account: Account): Promise<NamedGroup> {
  const find = async (Filters: Filter[]): Promise<SecurityGroup[]> => {
    const pages = await Array.fromAsync(account.ec2.paginateDescribeSecurityGroups({ Filters }));
    return pages.flatMap(({ SecurityGroups = [] }) => SecurityGroups);
  };
  const [tagged, named] = await Promise.all([
    find(ownFilter(account)),
    find([{ Name: "group-name", Values: [account.names.group] }]),
  ]);
  const foreign = named.filter(({ Tags }) => !isOwn(account, Tags));
  return {
    own: tagged[0] === undefined ? null : readGroup(tagged[0]),
    foreign: foreign.map(({ GroupId }) => `the security group ${account.names.group} (${GroupId})`),
    isUntagged: foreign.some(({ Tags = [] }) => Tags.length === 0),
  };
}

export function readGroup({ GroupId = "", IpPermissions = [] }: SecurityGroup): FoundGroup {
  return { id: GroupId, rules: IpPermissions.flatMap((permission) => readRules(permission, GroupId)) };
}

export async function findInterfaces(account: Account): Promise<FoundInterface[]> {
  const Filters = ownFilter(account);
  const pages = await Array.fromAsync(account.ec2.paginateDescribeNetworkInterfaces({ Filters }));
  return pages.flatMap(({ NetworkInterfaces = [] }) => NetworkInterfaces.map(readInterface));
}

export function readInterface(found: NetworkInterface): FoundInterface {
  return {
    id: found.NetworkInterfaceId ?? "",
    node: nodeOf(found.TagSet),
    zone: found.AvailabilityZone ?? "",
    privateAddress: found.PrivateIpAddress ?? "",
    instanceId: found.Attachment?.InstanceId ?? null,
    generation: Number(tagOf(found.TagSet, GENERATION_TAG) ?? 0) || 0,
    replaced: tagOf(found.TagSet, REPLACED_TAG) || null,
  };
}

async function findVolumes(account: Account): Promise<FoundVolume[]> {
  const Filters = ownFilter(account);
  const pages = await Array.fromAsync(account.ec2.paginateDescribeVolumes({ Filters }));
  // Root volumes have the cluster's tag too, but are deleted with their instances. Include one only if it is a detached
  // leftover.
  return pages
    .flatMap(({ Volumes = [] }) => Volumes)
    .filter(
      (one) => !isDeleted(one) && (tagOf(one.Tags, NODE_TAG) !== undefined || one.State === "available"),
    )
    .map(readVolume);
}

export function isDeleted({ State }: Volume): boolean {
  return State === "deleting" || State === "deleted";
}

export function readVolume(found: Volume): FoundVolume {
  return {
    id: found.VolumeId ?? "",
    node: tagOf(found.Tags, REPLACED_TAG) ? null : nodeOf(found.Tags),
    zone: found.AvailabilityZone ?? "",
    sizeGb: found.Size ?? 0,
    instanceId: found.Attachments?.[0]?.InstanceId ?? null,
  };
}

export async function findAddresses(account: Account): Promise<FoundAddress[]> {
  const found = await account.ec2.describeAddresses({ Filters: ownFilter(account) });
  return (found.Addresses ?? []).map((one) => ({
    allocationId: one.AllocationId ?? "",
    node: nodeOf(one.Tags),
    address: one.PublicIp ?? "",
    interfaceId: one.NetworkInterfaceId || null,
    associationId: one.AssociationId || null,
  }));
}

export async function findInstances(account: Account): Promise<FoundInstance[]> {
  const instances = await listInstances(account, ownFilter(account));
  return instances.map(readInstance).filter(({ state }) => state !== "terminated");
}

export async function listInstances(account: Account, Filters: Filter[]): Promise<Instance[]> {
  const pages = await Array.fromAsync(account.ec2.paginateDescribeInstances({ Filters }));
  return pages.flatMap(({ Reservations = [] }) => Reservations).flatMap(({ Instances = [] }) => Instances);
}

export function readInstance(found: Instance): FoundInstance {
  return {
    id: found.InstanceId ?? "",
    node: nodeOf(found.Tags),
    state: found.State?.Name ?? "pending",
    instanceType: found.InstanceType ?? "",
    bundle: tagOf(found.Tags, BUNDLE_TAG) ?? null,
    launchedAt: found.LaunchTime?.toISOString() ?? null,
    hasPublicAddress: found.PublicIpAddress !== undefined,
  };
}

function readRules(permission: IpPermission, groupId: string): IngressRule[] {
  const { IpProtocol, FromPort, ToPort } = permission;
  const only = (port: number): boolean => IpProtocol === "tcp" && FromPort === port && ToPort === port;
  const ports = FromPort === undefined || FromPort === -1 ? "all ports" : `${FromPort}-${ToPort}`;
  const hasClientPort =
    IpProtocol === "-1" || (IpProtocol === "tcp" && FromPort! <= CLIENT_PORT && CLIENT_PORT <= ToPort!);
  const other = (from: string, clientCidr?: string): IngressRule => ({
    kind: "other",
    text: `${IpProtocol} ${ports} from ${from}`,
    ...(hasClientPort && clientCidr !== undefined && { clientCidr }),
  });
  return [
    ...(permission.UserIdGroupPairs ?? []).map(({ GroupId }) =>
      only(PEER_PORT) && GroupId === groupId ? ({ kind: "peers" } as const) : other(GroupId ?? "a group"),
    ),
    ...(permission.IpRanges ?? []).map(({ CidrIp = "" }) =>
      only(CLIENT_PORT) ? ({ kind: "clients", cidr: CidrIp } as const) : other(CidrIp, CidrIp),
    ),
    ...(permission.Ipv6Ranges ?? []).map(({ CidrIpv6 = "" }) => other(CidrIpv6)),
    ...(permission.PrefixListIds ?? []).map(({ PrefixListId = "" }) => other(PrefixListId)),
  ];
}

/** Whether `tags` include the cluster's tag. A resource without that tag is foreign, even if its name matches. */
export function isOwn(account: Account, tags: readonly Tag[] | undefined): boolean {
  return tagOf(tags, CLUSTER_TAG) === account.cluster;
}

function ownFilter(account: Account): Filter[] {
  return [{ Name: `tag:${CLUSTER_TAG}`, Values: [account.cluster] }];
}

function tagOf(tags: readonly Tag[] | undefined, key: string): string | undefined {
  return tags?.find(({ Key }) => Key === key)?.Value;
}

function nodeOf(tags: readonly Tag[] | undefined): NodeName | null {
  const id = tagOf(tags, NODE_TAG);
  return isNodeId(id) ? id : null;
}

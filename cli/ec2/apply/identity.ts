import { randomBytes } from "node:crypto";
import type { InstanceProfile } from "@aws-sdk/client-iam";
import { RaftLiteError } from "../../../shared/errors.ts";
import type { Account } from "../aws/account.ts";
import { findRecord, isOwn } from "../aws/discover.ts";
import { awsCode } from "../aws/explain.ts";
import { instancePolicy, trustPolicy } from "../aws/policies.ts";
import { bundleKey, CLUSTER_TAG, nameTaken } from "../plan/names.ts";
import { tarballKey } from "../plan/node-release.ts";
import type { StepOf } from "../plan/steps.ts";
import type { ApplyContext } from "./work.ts";
import { tags } from "./work.ts";

/** Bytes of the cluster's secret, before it is written in hexadecimal. */
const SECRET_BYTES = 32;

/** The error code for a conflict: another run has changed the cluster's record since this run made its plan. */
export const CHANGED_MEANWHILE = "changed-meanwhile";

/** Errors to retry, because a new resource may not be visible in all parts of AWS yet. */
const IAM_NOT_YET = { notYet: /^NoSuchEntity/ };
const BUCKET_NOT_YET = { notYet: /^NoSuchBucket$/ };

export async function writeRecord(
  work: ApplyContext,
  { record, isNew }: StepOf<"write-record">,
): Promise<void> {
  const { account } = work;
  if (!isNew) await requireUnchanged(work);
  const parameter = { Name: account.names.record, Value: JSON.stringify(record), Type: "String" as const };
  // AWS accepts tags only when a parameter is created.
  const input = isNew ? { ...parameter, Tags: tags(account) } : { ...parameter, Overwrite: true };
  const written = await account.callIgnoring(/^ParameterAlreadyExists$/, () =>
    account.ssm.putParameter(input),
  );
  if (written === undefined) throw changedMeanwhile(account);
  work.found.record = record;
}

/**
 * Throws if another run has changed the record since the plan was made. AWS has no conditional write here, so a change in
 * the short time between this check and the write is still lost.
 */
async function requireUnchanged({ account, found }: ApplyContext): Promise<void> {
  const record = await findRecord(account).catch(() => null);
  if (record !== null && JSON.stringify(record) !== JSON.stringify(found.record)) {
    throw changedMeanwhile(account);
  }
}

export function changedMeanwhile({ cluster }: Account): RaftLiteError {
  return new RaftLiteError(
    CHANGED_MEANWHILE,
    `cluster ${cluster} was changed concurrently: run the command again`,
  );
}

export async function createSecret({ account }: ApplyContext): Promise<void> {
  await createEncrypted(account, account.names.secret, randomBytes(SECRET_BYTES).toString("hex"));
}

/** Creates an encrypted SSM parameter. Returns false if it already exists. */
export async function createEncrypted(account: Account, Name: string, Value: string): Promise<boolean> {
  const put = () => account.ssm.putParameter({ Name, Value, Type: "SecureString", Tags: tags(account) });
  return (await account.callIgnoring(/^ParameterAlreadyExists$/, put)) !== undefined;
}

export async function createBucket({ account }: ApplyContext): Promise<void> {
  const Bucket = account.names.bucket;
  // S3 requires a location constraint in every region except us-east-1.
  const location =
    account.region === "us-east-1"
      ? {}
      : { CreateBucketConfiguration: { LocationConstraint: account.region as never } };
  await account.s3.createBucket({ Bucket, ...location }).catch((error: unknown) => {
    if (awsCode(error) === "BucketAlreadyOwnedByYou") return;
    if (awsCode(error) !== "BucketAlreadyExists") throw error;
    throw new RaftLiteError(
      "name-taken",
      `the bucket ${Bucket} belongs to another account: choose another --name`,
    );
  });
  const PublicAccessBlockConfiguration = {
    BlockPublicAcls: true,
    BlockPublicPolicy: true,
    IgnorePublicAcls: true,
    RestrictPublicBuckets: true,
  };
  const block = { ...account.bucket, PublicAccessBlockConfiguration };
  await account.call(() => account.s3.putPublicAccessBlock(block), BUCKET_NOT_YET);
}

export async function tagBucket({ account }: ApplyContext): Promise<void> {
  const tagging = { ...account.bucket, Tagging: { TagSet: tags(account) } };
  await account.call(() => account.s3.putBucketTagging(tagging), BUCKET_NOT_YET);
}

export function uploadBundle(work: ApplyContext, { bundle }: StepOf<"upload-bundle">): Promise<void> {
  return upload(work, bundleKey(bundle.sha256), bundle.sha256);
}

export function uploadNode(
  work: ApplyContext,
  { release, architecture }: StepOf<"upload-node">,
): Promise<void> {
  return upload(work, tarballKey(release, architecture), release.sha256[architecture]);
}

async function upload({ account, archives }: ApplyContext, Key: string, sha256: string): Promise<void> {
  const Body = archives.get(sha256)!;
  const object = {
    ...account.bucket,
    Key,
    Body,
    ContentLength: Body.length,
    ContentType: "application/gzip",
    Tagging: `${CLUSTER_TAG}=${account.cluster}`,
  };
  await account.call(() => account.s3.putObject(object), BUCKET_NOT_YET);
}

export async function createRole({ account }: ApplyContext): Promise<void> {
  const RoleName = account.names.role;
  const role = {
    RoleName,
    AssumeRolePolicyDocument: trustPolicy(account.partition),
    Description: `Instances of the raft-lite cluster ${account.cluster} in ${account.region}`,
    Tags: tags(account),
  };
  const made = await account.callIgnoring(/^EntityAlreadyExists/, () => account.iam.createRole(role));
  if (made === undefined) {
    const { Role } = await account.call(() => account.iam.getRole({ RoleName }), IAM_NOT_YET);
    if (!isOwn(account, Role?.Tags)) throw nameTaken(`the IAM role ${RoleName}`);
  }
}

export async function writeRolePolicy({ account, found }: ApplyContext): Promise<void> {
  const { role, policy } = account.names;
  const inline = {
    RoleName: role,
    PolicyName: policy,
    PolicyDocument: instancePolicy(account, found.record),
  };
  await account.call(() => account.iam.putRolePolicy(inline), IAM_NOT_YET);
}

export async function createProfile({ account }: ApplyContext): Promise<void> {
  const InstanceProfileName = account.names.profile;
  const made = await account.callIgnoring(/^EntityAlreadyExists/, () =>
    account.iam.createInstanceProfile({ InstanceProfileName, Tags: tags(account) }),
  );
  if (made === undefined) {
    const profile = await account.call(() => readProfile(account), IAM_NOT_YET);
    if (!isOwn(account, profile?.Tags)) throw nameTaken(`the instance profile ${InstanceProfileName}`);
  }
}

export async function addRoleToProfile({ account }: ApplyContext): Promise<void> {
  const { profile, role } = account.names;
  await account.call(async () => {
    try {
      await account.iam.addRoleToInstanceProfile({ InstanceProfileName: profile, RoleName: role });
    } catch (error) {
      // An instance profile holds only one role. LimitExceeded is not an error if the profile already holds this role.
      const isFull = /^LimitExceeded/.test(awsCode(error));
      const held = isFull ? (await readProfile(account))?.Roles : [];
      if (!held?.some(({ RoleName }) => RoleName === role)) throw error;
    }
  }, IAM_NOT_YET);
}

async function readProfile({ iam, names }: Account): Promise<InstanceProfile | undefined> {
  const found = await iam.getInstanceProfile({ InstanceProfileName: names.profile });
  return found.InstanceProfile;
}

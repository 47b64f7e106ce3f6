import { RaftLiteError } from "../../../shared/errors.ts";
import type { StepOf } from "../plan/steps.ts";
import type { ApplyContext } from "./work.ts";

/**
 * Errors to retry, because a resource stays "in use" briefly after the resource that used it is deleted. EC2 has two such
 * errors for a network interface.
 */
const IN_USE = {
  notYet:
    /^(DependencyViolation|InvalidNetworkInterface\.InUse|VolumeInUse|IncorrectState)$|^InvalidParameterValue: .*\bin use\b/,
};

export async function deleteInterface(
  { account }: ApplyContext,
  { interfaceId }: StepOf<"delete-interface">,
): Promise<void> {
  await account.callIgnoring(
    /^InvalidNetworkInterfaceID\.NotFound$/,
    () => account.ec2.deleteNetworkInterface({ NetworkInterfaceId: interfaceId }),
    { ...IN_USE, subject: `the network interface ${interfaceId}` },
  );
}

export async function deleteVolume(
  { account }: ApplyContext,
  { volumeId }: StepOf<"delete-volume">,
): Promise<void> {
  await account.callIgnoring(
    /^InvalidVolume\.NotFound$/,
    () => account.ec2.deleteVolume({ VolumeId: volumeId }),
    {
      ...IN_USE,
      subject: `the volume ${volumeId}`,
    },
  );
}

export async function deleteGroup(
  { account }: ApplyContext,
  { groupId }: StepOf<"delete-group">,
): Promise<void> {
  await account.callIgnoring(
    /^InvalidGroup(Id)?\.NotFound$/,
    () => account.ec2.deleteSecurityGroup({ GroupId: groupId }),
    { ...IN_USE, subject: `the security group ${groupId}, which may still be in use` },
  );
}

export async function deleteProfile({ account }: ApplyContext): Promise<void> {
  const { profile, role } = account.names;
  await account.callIgnoring(/^NoSuchEntity/, () =>
    account.iam.removeRoleFromInstanceProfile({ InstanceProfileName: profile, RoleName: role }),
  );
  await account.callIgnoring(
    /^NoSuchEntity/,
    () => account.iam.deleteInstanceProfile({ InstanceProfileName: profile }),
    { notYet: /^DeleteConflict/ },
  );
}

export async function deleteRole({ account }: ApplyContext): Promise<void> {
  const { role } = account.names;
  const found = await account.callIgnoring(/^NoSuchEntity/, () =>
    account.iam.listRolePolicies({ RoleName: role }),
  );
  for (const name of found?.PolicyNames ?? []) {
    await account.callIgnoring(/^NoSuchEntity/, () =>
      account.iam.deleteRolePolicy({ RoleName: role, PolicyName: name }),
    );
  }
  await account.callIgnoring(/^NoSuchEntity/, () => account.iam.deleteRole({ RoleName: role }), {
    notYet: /^DeleteConflict/,
  });
}

/** Deletes the S3 bucket with all versions of all its objects, because a user may have turned versioning on. */
export async function deleteBucket({ account }: ApplyContext): Promise<void> {
  const { bucket } = account;
  for (;;) {
    const page = await account.callIgnoring(/^NoSuchBucket$/, () => account.s3.listObjectVersions(bucket));
    const objects = [...(page?.Versions ?? []), ...(page?.DeleteMarkers ?? [])].map(
      ({ Key = "", VersionId }) => (VersionId === undefined ? { Key } : { Key, VersionId }),
    );
    if (objects.length === 0) break;
    const { Errors = [] } = await account.s3.deleteObjects({
      ...bucket,
      Delete: { Objects: objects, Quiet: true },
    });
    const [refused] = Errors;
    if (refused !== undefined) {
      throw new RaftLiteError(
        "bucket-not-emptied",
        `cannot delete ${refused.Key} from bucket ${bucket.Bucket} (${refused.Code}): empty the bucket and run the command again`,
      );
    }
  }
  await account.callIgnoring(/^NoSuchBucket$/, () => account.s3.deleteBucket(bucket), {
    notYet: /^(BucketNotEmpty|OperationAborted)$/,
  });
}

export async function deleteParameter(
  { account }: ApplyContext,
  which: "secret" | "record" | "ca" | "certificate" | "tokens",
): Promise<void> {
  await account.callIgnoring(/^ParameterNotFound$/, () =>
    account.ssm.deleteParameter({ Name: account.names[which] }),
  );
}

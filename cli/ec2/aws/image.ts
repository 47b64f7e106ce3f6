import { RaftLiteError } from "../../../shared/errors.ts";
import type { Account } from "./account.ts";
import { findParameter } from "./discover.ts";
import { architectureOf } from "./network.ts";

/** The public SSM parameters in which AWS names the newest image of Amazon Linux 2023. */
const PARAMETER = "/aws/service/ami-amazon-linux-latest/al2023-ami-kernel-default-";
const ROOT_DEVICE = "/dev/xvda";
/** The size that Amazon Linux 2023 needs. */
export const ROOT_GB = 8;

/** The newest image of Amazon Linux 2023 for the processor of `instanceType`, and its root volume. */
export async function findImage(account: Account, instanceType: string) {
  const architecture = await architectureOf(account, instanceType);
  const named = await findParameter(account, { Name: `${PARAMETER}${architecture}` });
  const Filters = [
    { Name: "name", Values: ["al2023-ami-2023.*-kernel-*"] },
    { Name: "architecture", Values: [architecture] },
    { Name: "state", Values: ["available"] },
  ];
  const wanted = named === undefined ? { Owners: ["amazon"], Filters } : { ImageIds: [named] };
  const { Images = [] } = await account.ec2.describeImages(wanted);
  const newest = Images.toSorted((a, b) => ((a.CreationDate ?? "") < (b.CreationDate ?? "") ? 1 : -1))[0];
  const id = newest?.ImageId ?? named;
  if (id === undefined) {
    throw new RaftLiteError(
      "no-image",
      `no Amazon Linux 2023 image found for ${architecture} in ${account.region}: choose another --region`,
    );
  }
  const rootDevice = newest?.RootDeviceName ?? ROOT_DEVICE;
  const asked = newest?.BlockDeviceMappings?.find(({ DeviceName }) => DeviceName === rootDevice)?.Ebs
    ?.VolumeSize;
  return { id, rootDevice, rootGb: Math.max(ROOT_GB, asked ?? 0) };
}

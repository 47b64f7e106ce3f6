import type { RunInstancesCommandInput } from "@aws-sdk/client-ec2";
import type { Account } from "../aws/account.ts";
import { findImage } from "../aws/image.ts";
import type { NodeName } from "../plan/names.ts";
import { tagged } from "./work.ts";

interface LaunchSettings {
  readonly instanceType: string;
  /** Undefined in a trial for a cluster that creates its own profile, because that may not exist yet. */
  readonly instanceProfile?: string | undefined;
  readonly node?: NodeName;
  /** More tags for the instance. */
  readonly marks?: Readonly<Record<string, string>>;
}

/**
 * Returns the parameters that the trial launch and the real launch share. An account's policies may judge any of them, so a
 * trial with other parameters could be refused where the launch is allowed.
 */
export async function launchParameters(
  account: Account,
  { instanceType, instanceProfile, node, marks }: LaunchSettings,
): Promise<RunInstancesCommandInput> {
  const image = await findImage(account, instanceType);
  return {
    MinCount: 1,
    MaxCount: 1,
    ImageId: image.id,
    InstanceType: instanceType as never,
    ...(instanceProfile !== undefined && { IamInstanceProfile: { Name: instanceProfile } }),
    BlockDeviceMappings: [
      {
        DeviceName: image.rootDevice,
        Ebs: { VolumeSize: image.rootGb, VolumeType: "gp3", Encrypted: true, DeleteOnTermination: true },
      },
    ],
    MetadataOptions: { HttpEndpoint: "enabled", HttpTokens: "required", HttpPutResponseHopLimit: 1 },
    // The root volume is not tagged with the node's id, because that tag identifies data volumes.
    TagSpecifications: [tagged("instance", account, node, marks), tagged("volume", account)],
  };
}

import type { NodeName } from "../../../../cli/ec2/plan/names.ts";
import { NODE_IDS, resourceNames } from "../../../../cli/ec2/plan/names.ts";
import type { NodeLaunch } from "../../../../cli/ec2/plan/user-data.ts";

/** Cloud-init's document, as far as it is used. */
export interface CloudConfig {
  readonly write_files: readonly {
    readonly path: string;
    readonly permissions: string;
    readonly content: string;
  }[];
  readonly runcmd: readonly (readonly string[])[];
}

export const SHA256 = "0123456789abcdef".repeat(4);

/** Returns the launch settings of one node in a cluster of `count`. By default the names have their maximum length. */
export function launchOf(id: NodeName = "A", count = 3, cluster = "abcdefghijklmnopqrstuvwx"): NodeLaunch {
  const region = "ap-southeast-2";
  const { bucket, secret } = resourceNames(cluster, "123456789012", region);
  const nodes = NODE_IDS.slice(0, count).map((id, at) => ({ id, address: `172.31.100.${10 + at}` }));
  return {
    cluster,
    region,
    id,
    privateAddress: nodes.find((node) => node.id === id)?.address ?? "",
    publicAddress: "203.0.113.10",
    peers: nodes.filter((node) => node.id !== id),
    volumeId: "vol-0123456789abcdef0",
    bundle: { bucket, sha256: SHA256 },
    secretParameter: secret,
  };
}

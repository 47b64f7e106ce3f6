import { EC2 } from "@aws-sdk/client-ec2";
import leven from "leven";
import { RaftLiteError } from "../../../shared/errors.ts";

/**
 * To be called when a region's endpoints were not found. Throws `region-unknown` if AWS does not have the region, and
 * names a similar one. Returns if the list of regions cannot be read.
 */
export async function requireRegion(region: string): Promise<void> {
  const ec2 = new EC2({ region: "us-east-1", maxAttempts: 2 });
  const listed = await ec2.describeRegions({ AllRegions: true }).catch(() => null);
  ec2.destroy();
  if (listed === null) return;
  const names = listed.Regions?.map(({ RegionName = "" }) => RegionName) ?? [];
  if (names.includes(region)) return;
  // Suggest a similar name, in case of a typo.
  const distance = (name: string): number => leven(region, name);
  const [meant] = names.filter((name) => distance(name) <= 3).sort((a, b) => distance(a) - distance(b));
  throw new RaftLiteError(
    "region-unknown",
    `unknown AWS region ${region}${meant === undefined ? ": list the regions with aws ec2 describe-regions --region us-east-1" : `: did you mean ${meant}?`}`,
  );
}

import { EC2 } from "@aws-sdk/client-ec2";
import { RaftLiteError } from "../../shared/errors.ts";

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
  // It may be a typing error.
  const distance = (name: string): number => distanceOf(region, name);
  const [meant] = names.filter((name) => distance(name) <= 3).sort((a, b) => distance(a) - distance(b));
  throw new RaftLiteError(
    "region-unknown",
    `AWS has no region ${region}${meant === undefined ? ": aws ec2 describe-regions --region us-east-1 lists them" : `: did you mean ${meant}?`}`,
  );
}

/** Levenshtein's distance: the fewest insertions, deletions and replacements of letters. */
function distanceOf(from: string, to: string): number {
  let row = Array.from({ length: to.length + 1 }, (_, column) => column);
  for (let i = 1; i <= from.length; i++) {
    const next = [i];
    for (let j = 1; j <= to.length; j++) {
      const replaced = (row[j - 1] ?? 0) + (from[i - 1] === to[j - 1] ? 0 : 1);
      next.push(Math.min(replaced, (row[j] ?? 0) + 1, (next[j - 1] ?? 0) + 1));
    }
    row = next;
  }
  return row[to.length] ?? 0;
}

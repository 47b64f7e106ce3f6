import { readFileSync } from "node:fs";
import { join } from "node:path";
import { expect, test } from "vitest";
import { forbidNewRoles, LAB_PROFILE } from "../support/accounts.ts";
import type { Deployment } from "../support/deployment.ts";
import { instanceOf, launchOf, onCloud } from "../support/on-cloud.ts";

/** The guide's two repairs for instances whose boot script, of an earlier release, never formatted the volume. */

const WELL = { code: 0, error: null };
const EARLIER = "# of an earlier release";
const BOOT_LINES = readFileSync(join(import.meta.dirname, "../../../../cli/ec2/bundle/boot"), "utf8")
  .split("\n")
  .map((line) => line.trim())
  .filter((line) => !line.startsWith("#"));

/** Runs an `up` that leaves the nodes `ids` stuck on another boot script. Returns their volumes. */
async function stick(d: Deployment, ids: string, requested = {}): Promise<string[]> {
  for (const id of ids) d.nodes.broken.add(id);
  const { error, stdout } = await d.up({ requested });
  expect(error).toMatchObject({ code: "not-ready" });
  expect(`${stdout}${error?.message}${(await d.status()).stdout}`).not.toContain("--delete-data");
  return [...ids].map((id) => {
    const instance = instanceOf(d, id);
    Object.assign(instance, { userData: instance.userData.replace(/mkfs\.ext4.*/, EARLIER) });
    expect(instance.userData).toContain(EARLIER);
    return launchOf(d, id).volumeId;
  });
}

function expectRepaired(d: Deployment, ids: string, volumes: readonly string[]): void {
  expect([...ids].map((id) => launchOf(d, id).volumeId)).toEqual(volumes);
  for (const id of ids) {
    const { userData } = instanceOf(d, id);
    expect(BOOT_LINES.filter((line) => !userData.includes(line))).toEqual([]);
  }
}

test.each([{}, { instanceProfile: LAB_PROFILE, instanceType: "t2.small" }])(
  "`destroy` and the `up` that it advises give all nodes today's boot script and their old volumes: %o",
  { tags: "long" },
  async (requested) => {
    const d = onCloud();
    if ("instanceProfile" in requested) forbidNewRoles(d.cloud);
    const volumes = await stick(d, "ABC", requested);
    const { stdout } = await d.destroy();
    d.nodes.broken.clear();
    expect(await d.type(/`([^`]* ec2 up[^`]*)`/.exec(stdout)![1]!)).toMatchObject(WELL);
    expectRepaired(d, "ABC", volumes);
  },
);

test("`replace` gives one node today's boot script and its old volume", async () => {
  const d = onCloud();
  const volumes = await stick(d, "C");
  d.whileAsked = () => d.nodes.broken.clear();
  expect(await d.replace("C")).toMatchObject(WELL);
  expectRepaired(d, "C", volumes);
});

import { describe, expect, test } from "vitest";
import { readInstanceProfile } from "../../../../cli/commands/ec2-flags.ts";
import {
  demandEncryptionAndImdsV2,
  endLabSession,
  forbidNewRoles,
  LAB_PROFILE,
} from "../support/accounts.ts";
import type { Deployment } from "../support/deployment.ts";
import { bundleOf } from "../support/deployment.ts";
import { inventory } from "../support/inventory.ts";
import { instanceOf, onCloud, running } from "../support/on-cloud.ts";

const WITH_PROFILE = { requested: { instanceProfile: LAB_PROFILE } };
const WELL = { code: 0, error: null };

function inLab(options: { hidesIam?: boolean } = {}): Deployment {
  const d = onCloud();
  forbidNewRoles(d.cloud, options);
  return d;
}

const iamCalls = (d: Deployment, from = 0): string[] =>
  d.cloud.calls.slice(from).flatMap(({ service, operation }) => (service === "iam" ? operation : []));

describe.each([{ hidesIam: false }, { hidesIam: true }])("an account without new roles, %o", (options) => {
  test("a cluster with a given profile lives and ends without a request to IAM", {
    tags: "long",
  }, async () => {
    const d = inLab(options);
    const before = inventory(d.cloud);
    const first = await d.up(WITH_PROFILE);
    expect(first).toMatchObject(WELL);
    expect(first.stdout).toMatch(/note: .*LabInstanceProfile.*CA's key[\s\S]*Steps:/);
    expect((await d.up()).stdout).toMatch(/^(?![\s\S]*note:)[\s\S]*nothing to do/);
    expect(await d.status()).toMatchObject(WELL);
    d.bundle = bundleOf("second");
    expect(await d.update()).toMatchObject(WELL);
    expect(await d.replace("B")).toMatchObject(WELL);
    expect(await d.replace("C", { newNode: true })).toMatchObject(WELL);
    expect(await d.up({ requested: { nodes: 5 } })).toMatchObject(WELL);
    for (const id of "ABDEF") expect(instanceOf(d, id).profile).toEqual({ Name: LAB_PROFILE });
    expect(await d.destroy({ deleteData: true })).toMatchObject(WELL);
    expect(iamCalls(d)).toEqual([]);
    expect(inventory(d.cloud)).toEqual(before);
    expect((await d.destroy()).stdout).toContain("nothing to do");
    expect((await d.status()).error).toMatchObject({ code: "no-such-cluster" });
  });

  test("a plain `up` names the flag without choosing a profile, and the flag is accepted afterwards", async () => {
    const d = inLab(options);
    const { error } = await d.up();
    expect(error?.message).toMatch(
      /^not permitted: iam:\w+Role: .*--instance-profile NAME.*AWS says: User: /,
    );
    expect(d.cloud.ec2.instances.all.size).toBe(0);
    expect(await d.up(WITH_PROFILE)).toMatchObject(WELL);
    expect(await d.replace("A")).toMatchObject(WELL);
  });

  test("`destroy` cleans up after a refused `up`", async () => {
    const d = inLab(options);
    const before = inventory(d.cloud);
    await d.up();
    expect(await d.destroy()).toMatchObject(WELL);
    expect(inventory(d.cloud)).toEqual(before);
  });

  test("`doctor` names the flag, passes with it, and then goes by the record", async () => {
    const d = inLab(options);
    const plain = await d.doctor();
    expect(plain.code).toBe(1);
    expect(plain.stdout).toMatch(/FAILED .*--instance-profile/);
    expect(await d.doctor(WITH_PROFILE)).toMatchObject(WELL);
    await d.up(WITH_PROFILE);
    expect(await d.doctor()).toMatchObject(WELL);
    const { stdout, stderr } = await d.doctor({ policy: true });
    expect(stdout.match(/(?<=")iam:[A-Za-z]+(?=",)/g)).toEqual([
      "iam:PassRole",
      "iam:SimulatePrincipalPolicy",
    ]);
    expect(stderr).toContain("replace ROLE with the role of LabInstanceProfile");
  });
});

describe("--instance-profile", () => {
  test("a misspelt name fails before anything is created", async () => {
    const d = inLab();
    const before = inventory(d.cloud);
    const misspelt = { requested: { instanceProfile: "LabProfile" } };
    expect((await d.up(misspelt)).error?.message).toMatch(
      /--instance-profile.*AWS says: Value \(LabProfile\)/,
    );
    expect(inventory(d.cloud)).toEqual(before);
    expect((await d.doctor(misspelt)).code).toBe(1);
  });

  test("a cluster with a role of its own refuses the flag, and accepts it after the advised `destroy`", async () => {
    const d = await running();
    expect((await d.up(WITH_PROFILE)).error?.message).toMatch(/has its own role.*ec2 destroy --region/);
    expect(await d.destroy()).toMatchObject(WELL);
    forbidNewRoles(d.cloud);
    expect(await d.up(WITH_PROFILE)).toMatchObject(WELL);
  });

  test("a running cluster accepts its own profile again, and no other", async () => {
    const d = inLab();
    await d.up(WITH_PROFILE);
    expect((await d.up(WITH_PROFILE)).stdout).toContain("nothing to do");
    const { error } = await d.up({ requested: { instanceProfile: "other" } });
    expect(error?.message).toContain("has the instance profile LabInstanceProfile");
  });

  test("a role that a refused `up` has left is reported, and not touched", async () => {
    const d = inLab();
    d.cloud.misbehaviour.denied.delete("iam:CreateRole");
    expect((await d.up()).error?.message).toMatch(/iam:PutRolePolicy.*--instance-profile/);
    const from = d.cloud.calls.length;
    expect((await d.up(WITH_PROFILE)).stdout).toContain(
      "an earlier run left the role raft-lite-raft-lite-us-east-1",
    );
    expect(await d.destroy()).toMatchObject(WELL);
    expect(iamCalls(d, from).filter((name) => !name.startsWith("Get"))).toEqual([]);
  });

  test("`destroy` does not guess whether a cluster's own role exists", async () => {
    const d = await running();
    d.cloud.misbehaviour.denied.add("iam:GetRole");
    expect((await d.destroy()).error).toMatchObject({ code: "not-permitted" });
    expect(await d.status()).toMatchObject(WELL);
  });

  test("the flag takes a name, and tells the name in an ARN", () => {
    expect(readInstanceProfile(LAB_PROFILE)).toBe(LAB_PROFILE);
    expect(() => readInstanceProfile("")).toThrow("is not a valid instance profile name");
    expect(() => readInstanceProfile("arn:aws:iam::1:instance-profile/team/Lab")).toThrow(
      /only the name, Lab$/,
    );
  });
});

test("a lab's ended session is not called a missing permission", async () => {
  const d = inLab();
  await d.up(WITH_PROFILE);
  const startAgain = endLabSession(d.cloud);
  // S3's denial has no reason, and here not even Systems Manager names the policy.
  const rules = [...d.cloud.misbehaviour.rules];
  d.cloud.misbehaviour.rules.clear();
  d.cloud.misbehaviour.rules.add(({ service }) => (service === "ssm" ? "with an explicit deny" : null));
  for (const rule of rules) d.cloud.misbehaviour.rules.add(rule);
  for (const { error } of [await d.status(), await d.up(), await d.destroy()]) {
    expect(error).toMatchObject({ code: "credentials-expired" });
    expect(error?.message).toMatch(/^the lab session has ended: restart the lab.*voc-cancel-cred/);
  }
  expect((await d.doctor()).stdout.match(/^FAILED.*/gm)).toEqual([expect.stringContaining("has ended")]);
  startAgain();
  d.cloud.misbehaviour.rules.clear();
  expect(await d.status()).toMatchObject(WELL);
});

describe("an account that demands encryption and IMDSv2", () => {
  test("`doctor`, `up` and `replace` pass", async () => {
    const d = onCloud();
    demandEncryptionAndImdsV2(d.cloud);
    for (const run of [await d.doctor(), await d.up(), await d.replace("A")]) expect(run).toMatchObject(WELL);
    const plain = { DryRun: true, MinCount: 1, MaxCount: 1 };
    await expect(d.cloud.handle("ec2", "RunInstances", plain)).rejects.toThrow("service control policy");
  });

  test("the trial differs from the launch only in what belongs to one node", async () => {
    const d = inLab();
    await d.up(WITH_PROFILE);
    const [trial, real] = d.cloud.calls
      .filter(({ operation }) => operation === "RunInstances")
      .map(
        ({
          input: { DryRun, SubnetId, ClientToken, NetworkInterfaces, UserData, TagSpecifications, ...rest },
        }) => rest,
      );
    expect(trial).toEqual(real);
  });

  test("an explicit denial keeps AWS's reason, and does not advise more permissions", async () => {
    const d = onCloud();
    const why = "with an explicit deny in a service control policy";
    d.cloud.misbehaviour.rules.add(({ operation }) => (operation === "RunInstances" ? why : null));
    const { error } = await d.up();
    expect(error?.message).toContain(why);
    expect(error?.message).not.toContain("doctor");
    expect(error?.message).toMatch(
      /limited to one region and that is not [a-z]+-[a-z]+-\d, pass its region as --region/,
    );
  });
});

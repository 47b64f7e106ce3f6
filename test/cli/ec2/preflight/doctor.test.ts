import type { DescribeInstancesCommandInput, TagSpecification } from "@aws-sdk/client-ec2";
import type { SimulatePrincipalPolicyCommandInput } from "@aws-sdk/client-iam";
import { beforeEach, describe, expect, test, vi } from "vitest";
import { isStandardFamily } from "../../../../cli/ec2/aws/quotas.ts";
import type { DoctorOptions } from "../../../../cli/ec2/commands/doctor.ts";
import { doctor } from "../../../../cli/ec2/commands/doctor.ts";
import type { Tools } from "../../../../cli/ec2/context/tools.ts";
import { usageError } from "../../../../shared/config/usage-error.ts";
import { forbidNewRoles, LAB_PROFILE, limitToFiveVcpus } from "../support/accounts.ts";
import type { Deployment } from "../support/deployment.ts";
import type { FakeCloud } from "../support/fake-cloud.ts";
import { onCloud } from "../support/on-cloud.ts";

let deployment: Deployment;
let cloud: FakeCloud;
beforeEach(() => {
  deployment = onCloud();
  cloud = deployment.cloud;
});

/** Runs `ec2 doctor`. `lines` has the output line of each check, keyed by the check's name. */
async function examine(options: Partial<DoctorOptions> = {}, tools: Partial<Tools> = {}) {
  const run = await deployment.run<DoctorOptions>((all, usual) => doctor(all, { ...usual, ...tools }), {
    requested: {},
    ...options,
  });
  const shown = (run.stdout + run.stderr).matchAll(/^(ok|FAILED|unknown) {2,}(\S(?:.*?\S)?) {2,}(.*)$/gm);
  return {
    ...run,
    lines: new Map([...shown].map(([, verdict = "", name = "", text = ""]) => [name, { verdict, text }])),
  };
}

/** Replaces the fake's answer to one operation of EC2 or IAM. */
function answer(operation: string, run: (input: never) => object): void {
  vi.spyOn((cloud.ec2.operations[operation] ?? cloud.iam.operations[operation])!, "run").mockImplementation(
    run,
  );
}

const inputsOf = (name: string) =>
  cloud.calls.filter(({ operation }) => operation === name).map(({ input }) => input);

function failIdentity(error: Error): void {
  cloud.misbehaviour.rules.add(({ service }) => {
    if (service === "sts") throw error;
    return null;
  });
}

describe("`ec2 doctor`", () => {
  test("`ec2 doctor` passes all checks on a healthy account, and prints nothing else", async () => {
    const { code, stdout, lines } = await examine();
    expect([...lines].map(([name, { verdict }]) => `${verdict} ${name}`)).toEqual([
      "ok credentials",
      "ok region",
      "ok cluster",
      "ok network",
      "ok instance type",
      "ok vCPUs",
      "ok addresses",
      "ok ec2:CreateSecurityGroup",
      "ok ec2:AllocateAddress",
      "ok ec2:CreateVolume",
      "ok ec2:RunInstances",
      "ok other permissions",
    ]);
    expect(lines.get("credentials")?.text).toBe(
      "arn:aws:iam::123456789012:user/operator, account 123456789012",
    );
    expect(lines.get("vCPUs")?.text).toBe("0 of 32 in use, 6 more needed");
    expect(lines.get("addresses")?.text).toBe("0 of 5 Elastic IPs in use, 3 more needed");
    expect(code).toBe(0);
    expect(stdout.trimEnd().split("\n")).toHaveLength(lines.size);
  });

  test("`ec2 doctor` prints the IAM policy last after a failed check", async () => {
    cloud.misbehaviour.denied.add("iam:CreateRole");
    const { stdout } = await examine();
    const policy = JSON.parse(stdout.slice(stdout.indexOf("\n{")));
    expect(JSON.stringify(policy)).toContain("arn:aws:iam::123456789012:role/raft-lite-raft-lite-us-east-1");
  });

  test("an unknown result brings neither the policy nor the note about it, but --json has the policy", async () => {
    forbidNewRoles(cloud);
    cloud.misbehaviour.denied.add("service-quotas:GetServiceQuota");
    const requested = { instanceProfile: LAB_PROFILE };
    const { code, stdout, lines } = await examine({ requested });
    expect([code, lines.get("vCPUs")?.verdict]).toEqual([0, "unknown"]);
    expect(stdout.trimEnd().split("\n")).toHaveLength(lines.size);
    expect(JSON.parse((await examine({ requested, json: true })).stdout).policy.Version).toBe("2012-10-17");
  });

  test("`ec2 doctor` gives the cluster's region to every simulation", async () => {
    await examine({ region: "eu-west-1" });
    const asked = inputsOf("SimulatePrincipalPolicy") as Partial<SimulatePrincipalPolicyCommandInput>[];
    const regions = asked.map(({ ContextEntries }) =>
      ContextEntries?.find(
        ({ ContextKeyName }) => ContextKeyName === "aws:RequestedRegion",
      )?.ContextKeyValues?.join(),
    );
    expect(new Set(regions)).toEqual(new Set(["eu-west-1"]));
  });

  test("`ec2 doctor` sends no destructive request, and tries changes only as dry runs with the cluster's tag", async () => {
    await examine();
    const changing = cloud.calls.filter(({ operation }) => !/^(Describe|Get|Head|Simulate)/.test(operation));
    expect(changing.map(({ operation }) => operation).sort()).toEqual([
      "AllocateAddress",
      "CreateSecurityGroup",
      "CreateVolume",
      "RunInstances",
    ]);
    for (const { input } of changing as {
      input: { DryRun?: boolean; TagSpecifications?: TagSpecification[] };
    }[]) {
      expect(input.DryRun).toBe(true);
      expect(input.TagSpecifications?.length).toBeGreaterThan(0);
      for (const { Tags } of input.TagSpecifications ?? []) {
        expect(Tags).toContainEqual({ Key: "raft-cluster", Value: "raft-lite" });
      }
    }
  });

  test.each<[string, () => void, string, RegExp]>([
    [
      "a region with only two usable zones",
      () =>
        answer("DescribeAvailabilityZones", () => ({
          AvailabilityZones: [
            { ZoneName: "us-east-1a", State: "available" },
            { ZoneName: "us-east-1b", State: "available" },
            { ZoneName: "us-east-1c", State: "impaired" },
            { ZoneName: "us-east-1-bos-1a", State: "available", ZoneType: "local-zone" },
          ],
        })),
      "region",
      /us-east-1 has 2 zones .* choose another --region$/,
    ],
    [
      "a missing default VPC",
      () => answer("DescribeVpcs", () => ({ Vpcs: [] })),
      "network",
      /no default VPC in us-east-1: pass --subnets with subnets/,
    ],
    [
      "an instance type offered in only one zone",
      () =>
        answer("DescribeInstanceTypeOfferings", () => ({
          InstanceTypeOfferings: [{ Location: "us-east-1a" }],
        })),
      "instance type",
      /t3.small is offered in only us-east-1a of .* choose another --instance-type/,
    ],
    [
      "a used-up quota of vCPUs",
      () => limitToFiveVcpus(cloud),
      "vCPUs",
      /^0 of 5 in use, 6 more needed: request an increase in Service Quotas/,
    ],
    [
      "a used-up quota of addresses",
      () =>
        answer("DescribeAddresses", ({ Filters }) => ({
          Addresses: Filters === undefined ? [{}, {}, {}] : [],
        })),
      "addresses",
      /3 Elastic IP addresses are needed, but the account has a quota of 5 .* \(3 in use\): release some/,
    ],
    [
      "an unrelated IAM role with the same name",
      () => answer("GetRole", () => ({ Role: { Tags: [] } })),
      "cluster",
      /the IAM role raft-lite-raft-lite-us-east-1 already exists and does not belong to this cluster: choose another --name/,
    ],
    [
      "a launch that is not permitted",
      () => cloud.misbehaviour.denied.add("ec2:RunInstances"),
      "ec2:RunInstances",
      /^not permitted: ec2:RunInstances \(a t3.small in us-east-1a\)/,
    ],
    [
      "a security group that is not permitted",
      () => cloud.misbehaviour.denied.add("ec2:CreateSecurityGroup"),
      "ec2:CreateSecurityGroup",
      /^not permitted: ec2:CreateSecurityGroup/,
    ],
    [
      "denied iam:CreateRole and iam:PassRole",
      () => cloud.misbehaviour.denied.add("iam:CreateRole").add("iam:PassRole"),
      "other permissions",
      /^not allowed: iam:CreateRole, iam:PassRole; attach the policy below to arn:aws:iam::123456789012:user\/operator; or, .*--instance-profile NAME/,
    ],
  ])(
    "`ec2 doctor` gives advice for %s, runs the remaining checks and exits with 1",
    async (_, spoil, name, text) => {
      spoil();
      const { code, lines } = await examine();
      expect(lines.get(name)?.verdict).toBe("FAILED");
      expect(lines.get(name)?.text).toMatch(text);
      expect(code).toBe(1);
      expect(lines.has("other permissions")).toBe(true);
      expect([...lines.values()].filter(({ verdict }) => verdict === "FAILED")).toHaveLength(1);
    },
  );

  test.each<[string, () => void, string, RegExp]>([
    [
      "access to Service Quotas is denied",
      () => cloud.misbehaviour.denied.add("service-quotas:GetServiceQuota"),
      "vCPUs",
      /the quota is unknown \(not permitted: servicequotas:GetServiceQuota/,
    ],
    [
      "access to the IAM policy simulator is denied",
      () => cloud.misbehaviour.denied.add("iam:SimulatePrincipalPolicy"),
      "other permissions",
      /not permitted: iam:SimulatePrincipalPolicy/,
    ],
    [
      "the caller is a federated user",
      () => {
        cloud.world.caller = "arn:aws:sts::123456789012:federated-user/guest";
      },
      "other permissions",
      /cannot run an IAM simulation for arn:aws:sts::123456789012:federated-user\/guest/,
    ],
  ])("`ec2 doctor` reports a check as unknown when %s, and exits with 0", async (_, spoil, name, text) => {
    spoil();
    const { code, lines } = await examine();
    expect(lines.get(name)).toEqual({ verdict: "unknown", text: expect.stringMatching(text) });
    expect(code).toBe(0);
  });

  test("if the server executes a DryRun request, `ec2 doctor` undoes it and reports the permission as unknown", async () => {
    cloud.misbehaviour.ignoresDryRun = true;
    const { code, lines } = await examine();
    expect(lines.get("ec2:CreateVolume")?.verdict).toBe("unknown");
    expect(lines.get("ec2:RunInstances")?.verdict).toBe("unknown");
    const deletions = cloud.calls.filter(({ operation }) => operation === "DeleteVolume");
    expect(deletions.at(-1)?.outcome).toBe("ok");
    expect(inputsOf("TerminateInstances")).toEqual([{ InstanceIds: [...cloud.ec2.instances.all.keys()] }]);
    expect(code).toBe(0);
  });

  test("`ec2 doctor` runs the IAM policy simulator for an assumed role, with the required condition keys", async () => {
    cloud.world.caller = "arn:aws:sts::123456789012:assumed-role/deployer/session-1";
    await examine();
    const asked = inputsOf("SimulatePrincipalPolicy") as Partial<SimulatePrincipalPolicyCommandInput>[];
    expect(new Set(asked.map(({ PolicySourceArn }) => PolicySourceArn))).toEqual(
      new Set(["arn:aws:iam::123456789012:role/deployer"]),
    );
    const passing = asked.find(({ ActionNames }) => ActionNames?.includes("iam:PassRole"));
    expect(passing?.ContextEntries).toEqual([
      { ContextKeyName: "aws:RequestedRegion", ContextKeyType: "string", ContextKeyValues: ["us-east-1"] },
      {
        ContextKeyName: "iam:PassedToService",
        ContextKeyType: "string",
        ContextKeyValues: ["ec2.amazonaws.com"],
      },
    ]);
    for (const { ResourceArns = [] } of asked) {
      for (const arn of ResourceArns) expect(arn).toMatch(/^arn:aws:[^*$]+$/);
    }
  });

  test("`ec2 doctor` counts only running vCPUs of the instance families that the quota covers", async () => {
    answer("DescribeInstances", ({ Filters, NextToken }: DescribeInstancesCommandInput) => {
      if (Filters?.[0]?.Name !== "instance-state-name") return { Reservations: [] };
      const page = (types: [string, string?][], next?: string) => ({
        Reservations: [
          {
            Instances: types.map(([InstanceType, InstanceLifecycle]) => ({
              InstanceType,
              InstanceLifecycle,
            })),
          },
        ],
        NextToken: next,
      });
      return NextToken === undefined
        ? page([["m7i.large"], ["t3.small"], ["p5.48xlarge"]], "more")
        : page([["m7i.large"], ["c5.large", "spot"], ["inf2.xlarge"]]);
    });
    expect((await examine()).lines.get("vCPUs")?.text).toBe("6 of 32 in use, 6 more needed");
  });

  test("`ec2 doctor` adapts its checks to the requested cluster: five nodes, no public addresses", async () => {
    const { lines } = await examine({ requested: { nodes: 5, private: true, instanceType: "m7i.large" } });
    expect(lines.get("vCPUs")?.text).toBe("0 of 32 in use, 10 more needed");
    expect(lines.get("instance type")?.text).toMatch(/^m7i.large/);
    expect(lines.has("addresses")).toBe(false);
    expect(lines.has("ec2:AllocateAddress")).toBe(false);
  });

  test("`ec2 doctor` reports the vCPU check as unknown for an instance family with a separate quota", async () => {
    const { lines } = await examine({ requested: { instanceType: "p5.4xlarge" } });
    expect(lines.get("vCPUs")).toEqual({
      verdict: "unknown",
      text: "p5.4xlarge has a separate quota, which is not checked",
    });
  });
});

describe("`ec2 doctor` without credentials", () => {
  const noCredentials = Object.assign(new Error("Could not load credentials from any providers"), {
    name: "CredentialsProviderError",
  });

  test("`ec2 doctor` reports missing credentials and prints the policy with placeholders", async () => {
    failIdentity(noCredentials);
    const { code, stdout, lines } = await examine();
    expect(lines.get("credentials")?.verdict).toBe("FAILED");
    expect(lines.get("credentials")?.text).toMatch(/no AWS credentials were found: set AWS_PROFILE/);
    expect(lines.size).toBe(1);
    expect(code).toBe(1);
    expect(stdout).toContain("arn:aws:ec2:us-east-1:ACCOUNT:");
  });

  test("`ec2 doctor --policy` works without credentials, and names the placeholders on stderr", async () => {
    failIdentity(noCredentials);
    const { code, stdout, stderr } = await examine({ policy: true, name: "demo" });
    expect(JSON.parse(stdout).Statement.length).toBeGreaterThan(10);
    expect(stdout).toContain("raft-lite-demo-us-east-1");
    expect(stderr).toMatch(/^note: fill in ACCOUNT yourself: no AWS credentials/);
    expect(code).toBe(0);
  });

  test("`ec2 doctor --policy` prints the policy even if no region is set", async () => {
    const openClients = () => Promise.reject(usageError("no region is set: pass --region"));
    const { code, stdout, stderr } = await examine({ policy: true }, { openClients });
    expect(stdout).toContain("arn:aws:ec2:REGION:ACCOUNT:");
    expect(stderr).toMatch(/^note: fill in ACCOUNT and REGION yourself: no region is set/);
    expect(code).toBe(0);
    const { code: failed, lines } = await examine({}, { openClients });
    expect(failed).toBe(1);
    expect(lines.get("region")?.verdict).toBe("FAILED");
  });
});

test("if a region's endpoints do not resolve, `ec2 doctor` looks the region up in AWS's list of regions", async () => {
  const notFound = Object.assign(new Error("getaddrinfo ENOTFOUND"), { code: "ENOTFOUND" });
  failIdentity(notFound);
  const { lines } = await examine({ region: "us-eats-1" });
  expect(lines.get("region")).toEqual({
    verdict: "FAILED",
    text: "unknown AWS region us-eats-1: did you mean us-east-1?",
  });
  const { lines: offline } = await examine({ region: "us-east-2" });
  expect(offline.get("region")?.text).toMatch(
    /^cannot resolve the AWS endpoint for us-east-2: check the region name/,
  );
});

test("`ec2 doctor --policy` prints only the policy, and asks AWS only for the caller's identity", async () => {
  const { stdout, stderr } = await examine({ policy: true });
  expect(JSON.parse(stdout).Version).toBe("2012-10-17");
  expect(stdout).toContain("123456789012");
  expect(stderr).toBe("");
  expect(cloud.calls.filter(({ service }) => service === "ec2")).toEqual([]);
});

test("`ec2 doctor --json` prints one JSON document on stdout and the readable lines on stderr", async () => {
  answer("DescribeVpcs", () => ({ Vpcs: [] }));
  const { code, stdout, stderr } = await examine({ json: true });
  const { checks, policy } = JSON.parse(stdout);
  expect(checks).toContainEqual({
    name: "network",
    verdict: "failed",
    text: expect.stringContaining("no default VPC"),
  });
  expect(policy.Statement.length).toBeGreaterThan(10);
  expect(stderr).toMatch(/^ok +credentials/);
  expect(code).toBe(1);
});

test.each([
  ["t3.small", true],
  ["m7i-flex.large", true],
  ["im4gn.large", true],
  ["i3.large", true],
  ["hpc7g.4xlarge", false],
  ["inf2.xlarge", false],
  ["trn1.2xlarge", false],
  ["dl1.24xlarge", false],
  ["mac2.metal", false],
  ["mac-m4.metal", false],
  ["g5.xlarge", false],
  ["p5.4xlarge", false],
  ["u-6tb1.56xlarge", false],
  ["x2gd.large", false],
])("the instance type %s counts towards the vCPU quota of the standard families: %s", (type, counts) => {
  expect(isStandardFamily(type)).toBe(counts);
});

import { readdirSync, readFileSync } from "node:fs";
import { join } from "node:path";
import { describe, expect, test } from "vitest";
import { S3_ACTIONS } from "../../../../cli/ec2/aws/account.ts";
import { instancePolicy, operatorPolicy, trustPolicy } from "../../../../cli/ec2/aws/policies.ts";
import type { Context, Policy } from "../support/iam-evaluator.ts";
import { isAllowed, many } from "../support/iam-evaluator.ts";

const ACCOUNT = "123456789012";
const REGION = "eu-west-1";
const place = { id: ACCOUNT, region: REGION, partition: "aws", cluster: "demo" };

const operator: Policy = JSON.parse(operatorPolicy(place));
const instance: Policy = JSON.parse(instancePolicy(place));

const actionsOf = (policy: Policy) => new Set(policy.Statement.flatMap(({ Action }) => many(Action)));
const ec2 = (type: string) => `arn:aws:ec2:${REGION}:${ACCOUNT}:${type}/x-1`;
const ours = { "aws:ResourceTag/raft-cluster": "demo" };
const theirs = { "aws:ResourceTag/raft-cluster": "production" };
const asOurs = { "aws:RequestTag/raft-cluster": "demo" };
const asTheirs = { "aws:RequestTag/raft-cluster": "production" };
const here = { "aws:RequestedRegion": REGION };
const role = `arn:aws:iam::${ACCOUNT}:role/raft-lite-demo-${REGION}`;
const bucket = `arn:aws:s3:::raft-lite-demo-${ACCOUNT}-${REGION}`;
const parameter = `arn:aws:ssm:${REGION}:${ACCOUNT}:parameter/raft-lite`;

describe("the operator's policy", () => {
  test.each<[string, string, Context]>([
    ["ec2:DescribeInstances", "*", here],
    ["ec2:CreateVolume", ec2("volume"), asOurs],
    ["ec2:AllocateAddress", ec2("elastic-ip"), asOurs],
    ["ec2:CreateSecurityGroup", ec2("security-group"), asOurs],
    ["ec2:CreateSecurityGroup", ec2("vpc"), {}],
    ["ec2:CreateNetworkInterface", ec2("network-interface"), asOurs],
    ["ec2:CreateNetworkInterface", ec2("security-group"), ours],
    ["ec2:CreateNetworkInterface", ec2("subnet"), {}],
    ["ec2:RunInstances", ec2("instance"), asOurs],
    ["ec2:RunInstances", ec2("volume"), asOurs],
    ["ec2:RunInstances", ec2("network-interface"), {}],
    // Before the cluster's security group exists, AWS evaluates a dry-run launch against the VPC's default group.
    ["ec2:RunInstances", ec2("security-group"), {}],
    ["ec2:RunInstances", ec2("subnet"), {}],
    ["ec2:RunInstances", `arn:aws:ec2:${REGION}::image/ami-1`, { "ec2:Owner": "amazon" }],
    ["ec2:CreateTags", ec2("instance"), { ...asOurs, "ec2:CreateAction": "RunInstances" }],
    [
      "ec2:CreateTags",
      ec2("security-group-rule"),
      { ...asOurs, "ec2:CreateAction": "AuthorizeSecurityGroupIngress" },
    ],
    ["ec2:CreateTags", ec2("network-interface"), { ...ours, "aws:TagKeys": ["raft-generation"] }],
    ["ec2:AuthorizeSecurityGroupIngress", ec2("security-group"), ours],
    ["ec2:AuthorizeSecurityGroupIngress", ec2("security-group-rule"), asOurs],
    ["ec2:AssociateAddress", ec2("elastic-ip"), ours],
    ["ec2:AssociateAddress", ec2("network-interface"), ours],
    ["ec2:AttachVolume", ec2("instance"), ours],
    ["ec2:TerminateInstances", ec2("instance"), ours],
    ["ec2:DeleteVolume", ec2("volume"), ours],
    ["iam:CreateRole", role, {}],
    ["iam:TagRole", role, {}],
    ["iam:PassRole", role, { "iam:PassedToService": "ec2.amazonaws.com" }],
    ["iam:CreateInstanceProfile", `arn:aws:iam::${ACCOUNT}:instance-profile/raft-lite-demo-${REGION}`, {}],
    ["s3:CreateBucket", bucket, {}],
    ["s3:PutObject", `${bucket}/bundles/ab.tar.gz`, {}],
    ["ssm:PutParameter", `${parameter}/demo/cluster`, {}],
    ["ssm:DeleteParameter", `${parameter}/demo/secret`, {}],
    [
      "ssm:GetParameter",
      `arn:aws:ssm:${REGION}::parameter/aws/service/ami-amazon-linux-latest/al2023-ami-kernel-default-arm64`,
      {},
    ],
    ["ssm:SendCommand", `arn:aws:ssm:${REGION}::document/AWS-RunShellScript`, {}],
    ["ssm:SendCommand", ec2("instance"), { "ssm:resourceTag/raft-cluster": "demo" }],
    ["servicequotas:GetServiceQuota", `arn:aws:servicequotas:${REGION}:${ACCOUNT}:ec2/L-1216C47A`, {}],
  ])(
    "the operator's IAM policy allows the action %s on %s with the condition keys %j",
    (action, resource, context) => {
      expect(isAllowed(operator, action, resource, context)).toBe(true);
    },
  );

  test.each<[string, string, Context]>([
    ["ec2:DescribeInstances", "*", { "aws:RequestedRegion": "us-east-1" }],
    ["ec2:CreateVolume", ec2("volume"), {}],
    ["ec2:CreateVolume", ec2("volume"), asTheirs],
    ["ec2:CreateVolume", ec2("volume").replace(REGION, "us-east-1"), asOurs],
    ["ec2:CreateVolume", ec2("volume").replace(ACCOUNT, "999999999999"), asOurs],
    ["ec2:RunInstances", ec2("instance"), {}],
    ["ec2:RunInstances", ec2("key-pair"), {}],
    ["ec2:CreateNetworkInterface", ec2("security-group"), theirs],
    ["ec2:RunInstances", `arn:aws:ec2:${REGION}::image/ami-1`, { "ec2:Owner": "999999999999" }],
    ["ec2:CreateNetworkInterface", ec2("network-interface"), {}],
    // The operator must not be able to move an existing resource into or out of the cluster by changing its tags.
    ["ec2:CreateTags", ec2("instance"), asOurs],
    ["ec2:CreateTags", ec2("instance"), { ...theirs, "aws:TagKeys": ["raft-generation"] }],
    ["ec2:CreateTags", ec2("instance"), { ...ours, "aws:TagKeys": ["raft-generation", "raft-cluster"] }],
    ["ec2:TerminateInstances", ec2("instance"), {}],
    ["ec2:TerminateInstances", ec2("instance"), theirs],
    ["ec2:DeleteVolume", ec2("volume"), theirs],
    ["ec2:AuthorizeSecurityGroupIngress", ec2("security-group"), theirs],
    ["iam:CreateRole", `arn:aws:iam::${ACCOUNT}:role/administrator`, {}],
    ["iam:PutRolePolicy", `arn:aws:iam::${ACCOUNT}:role/raft-lite-demo-us-east-1`, {}],
    ["iam:PassRole", role, { "iam:PassedToService": "lambda.amazonaws.com" }],
    ["iam:PassRole", role, {}],
    ["s3:ListBucket", "arn:aws:s3:::payroll", {}],
    ["s3:PutObject", `${bucket}/elsewhere`, {}],
    ["ssm:GetParameter", `${parameter}/production/secret`, {}],
    ["ssm:GetParameter", `arn:aws:ssm:${REGION}:${ACCOUNT}:parameter/database/password`, {}],
    ["ssm:SendCommand", `arn:aws:ssm:${REGION}::document/AWS-RunPowerShellScript`, {}],
    ["ssm:SendCommand", ec2("instance"), { "ssm:resourceTag/raft-cluster": "production" }],
  ])(
    "the operator's IAM policy does not allow the action %s on %s with the condition keys %j",
    (action, resource, context) => {
      expect(isAllowed(operator, action, resource, context)).toBe(false);
    },
  );

  test("the operator's policy covers every AWS request that the CLI makes", () => {
    const requested = requestedActions();
    expect(requested.length).toBeGreaterThan(40);
    const allowed = actionsOf(operator);
    expect(requested.filter((action) => !allowed.has(action))).toEqual([]);
  });

  test("the operator's policy covers every S3 action that an error message names", () => {
    const allowed = actionsOf(operator);
    for (const action of Object.values(S3_ACTIONS)) expect(allowed).toContain(`s3:${action}`);
  });

  test("the operator's policy has no wildcard action, and uses resource * only for reads in one region", () => {
    for (const { Sid, Effect, Action, Resource, Condition } of operator.Statement) {
      expect(Effect).toBe("Allow");
      for (const action of many(Action)) expect(action, Sid).toMatch(/^[a-z0-9]+:[A-Za-z]+$/);
      for (const resource of many(Resource)) {
        if (resource === "*") {
          expect(many(Action).join(" ")).toMatch(/^(?:\w+:(?:Describe|Get)\w+ ?)+$/);
          expect(Condition).toEqual({ StringEquals: { "aws:RequestedRegion": REGION } });
        } else if (resource.startsWith("arn:aws:s3:::")) expect(resource.startsWith(bucket)).toBe(true);
        else if (resource.startsWith("arn:aws:iam::")) expect(resource).toContain(ACCOUNT);
        else expect(resource).toContain(`:${REGION}:`);
      }
    }
    const sids = operator.Statement.map(({ Sid }) => Sid);
    expect(new Set(sids).size).toBe(sids.length);
    expect(sids.join("")).toMatch(/^[A-Za-z0-9]+$/);
  });

  test("the operator's policy has no duplicate permissions", () => {
    const seen = new Set<string>();
    for (const { Action, Resource, Condition } of operator.Statement) {
      for (const action of many(Action)) {
        for (const resource of many(Resource)) {
          const key = JSON.stringify([action, resource, Condition]);
          expect(seen.has(key), key).toBe(false);
          seen.add(key);
        }
      }
    }
  });

  test.each([
    ["aws", "ap-southeast-2"],
    ["aws-us-gov", "us-gov-west-1"],
    ["aws-cn", "cn-northwest-1"],
  ])(
    "the operator's policy fits the size limit of a managed policy in %s, with the longest names",
    (partition, region) => {
      const text = operatorPolicy({ id: ACCOUNT, region, partition, cluster: "x".repeat(24) });
      expect(text.replace(/\s/g, "").length).toBeLessThanOrEqual(6144);
      expect(text).toContain(`arn:${partition}:`);
      expect(text).not.toMatch(/arn:(?!aws-us-gov:|aws-cn:)aws-/);
    },
  );
});

describe("the instances' policy", () => {
  test("the instance policy allows only the SSM agent's requests and reading the secret and the bundles", () => {
    expect(isAllowed(instance, "ssm:GetParameter", `${parameter}/demo/secret`)).toBe(true);
    expect(isAllowed(instance, "s3:GetObject", `${bucket}/bundles/ab.tar.gz`)).toBe(true);
    expect(isAllowed(instance, "ssm:UpdateInstanceInformation", ec2("instance"))).toBe(true);

    expect(isAllowed(instance, "ssm:GetParameter", `${parameter}/demo/cluster`)).toBe(false);
    expect(isAllowed(instance, "ssm:GetParameter", `${parameter}/production/secret`)).toBe(false);
    expect(isAllowed(instance, "s3:PutObject", `${bucket}/bundles/ab.tar.gz`)).toBe(false);
    expect(isAllowed(instance, "s3:GetObject", "arn:aws:s3:::payroll/june")).toBe(false);
    expect([...actionsOf(instance)].filter((action) => !INSTANCES_OWN.test(action)).sort()).toEqual([
      "s3:GetObject",
      "ssm:GetParameter",
    ]);
  });

  test("the instance policy is deterministic, and small enough for an inline policy", () => {
    expect(instancePolicy(place)).toBe(instancePolicy({ ...place }));
    expect(JSON.stringify(instance).length).toBeLessThan(10_240);
  });

  test.each([
    ["aws", "ec2.amazonaws.com"],
    ["aws-us-gov", "ec2.amazonaws.com"],
    ["aws-cn", "ec2.amazonaws.com.cn"],
  ])("in the AWS partition %s, only the service %s may assume the instance role", (partition, Service) => {
    expect(JSON.parse(trustPolicy(partition)).Statement).toEqual([
      { Effect: "Allow", Principal: { Service }, Action: "sts:AssumeRole" },
    ]);
  });
});

/** Matches the IAM actions that an instance's SSM agent performs by itself. */
const INSTANCES_OWN = /^(?:ec2messages|ssmmessages):|^ssm:UpdateInstanceInformation$/;

/** Maps S3 operations to the IAM actions that they need, because the names differ. */
const S3_PERMISSIONS: Readonly<Record<string, readonly string[]>> = {
  DeleteObjects: ["DeleteObject", "DeleteObjectVersion"],
  HeadBucket: ["ListBucket"],
  HeadObject: ["GetObject"],
  ListObjectVersions: ["ListBucketVersions"],
  ListObjectsV2: ["ListBucket"],
  PutPublicAccessBlock: ["PutBucketPublicAccessBlock"],
};

/** Returns the IAM actions of all AWS requests in the CLI's source. GetCallerIdentity needs no permission. */
function requestedActions(): string[] {
  const requests = sources().flatMap((text) => [
    ...text.matchAll(/\b(ec2|iam|s3|ssm|quotas)\s*\.(?!destroy\()(?:paginate)?(\w+)\(/g),
  ]);
  const actions = requests.flatMap(([, service = "", method = ""]) => {
    const own = method[0]!.toUpperCase() + method.slice(1);
    const prefix = service === "quotas" ? "servicequotas" : service;
    return ((service === "s3" && S3_PERMISSIONS[own]) || [own]).map((action) => `${prefix}:${action}`);
  });
  return [...new Set(actions)];
}

/** Returns the text of the `ec2` command's source files. */
function sources(): string[] {
  const root = join(import.meta.dirname, "../../../../cli");
  return readdirSync(root, { recursive: true, encoding: "utf8" })
    .filter((file) => /^(?:ec2\/|commands\/ec2-).*\.ts$/.test(file.replaceAll("\\", "/")))
    .map((file) => readFileSync(join(root, file), "utf8"));
}

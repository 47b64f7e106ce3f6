import { describe, expect, test } from "vitest";
import { NO_SOURCE } from "../../../../cli/ec2/aws/credentials.ts";
import { RaftLiteError } from "../../../../shared/errors.ts";
import type { Deployment, Run } from "../support/deployment.ts";
import { inventory, untagged } from "../support/inventory.ts";
import { onCloud } from "../support/on-cloud.ts";

interface Refusal {
  readonly name: string;
  readonly arrange: (d: Deployment) => void;
  readonly run?: (d: Deployment) => Promise<Run>;
  readonly code: string;
  /** Patterns that the error message must match: the problem and the advice. */
  readonly says: readonly RegExp[];
  /** The AWS resources that remain after the failure. The default is none. */
  readonly leaves?: readonly RegExp[];
}

const refused = (
  d: Deployment,
  service: "ec2" | "iam" | "s3" | "ssm" | "sts",
  operation: string,
  code: string,
  message = `${code}, as AWS words it`,
): void => d.cloud.misbehaviour.refuse(service, operation, { code, message });

const REFUSALS: readonly Refusal[] = [
  {
    name: "credentials that AWS does not know",
    arrange: (d) => refused(d, "sts", "GetCallerIdentity", "InvalidClientTokenId"),
    code: "credentials-refused",
    says: [/rejected the credentials/, /check that they are correct/],
  },
  {
    name: "credentials that have expired",
    arrange: (d) => refused(d, "sts", "GetCallerIdentity", "ExpiredToken"),
    code: "credentials-expired",
    says: [/expired/, /sign in again/],
  },
  {
    name: "no credentials at all",
    arrange: (d) => refused(d, "sts", "GetCallerIdentity", "CredentialsProviderError", NO_SOURCE),
    code: "no-credentials",
    says: [/no AWS credentials were found/, /AWS_ACCESS_KEY_ID/],
  },
  {
    name: "no default VPC",
    arrange: (d) => d.cloud.ec2.network.vpcs.clear(),
    code: "no-default-network",
    says: [/no default VPC in us-east-1/, /--subnets/],
  },
  {
    name: "fewer than three zones",
    arrange: (d) => {
      const { subnets } = d.cloud.ec2.network;
      for (const [id, { zone }] of subnets) if (/[cd]$/.test(zone)) subnets.delete(id);
    },
    code: "too-few-zones",
    says: [/three zones are required/, /us-east-1a, us-east-1b/, /--region/],
  },
  {
    name: "an instance type that two zones do not offer",
    arrange: (d) => {
      for (const zone of ["us-east-1a", "us-east-1b"])
        d.cloud.ec2.catalogue.notOffered.add(`t3.small ${zone}`);
    },
    code: "instance-type-not-offered",
    says: [/t3\.small is offered in only us-east-1c, us-east-1d/, /--instance-type/],
  },
  {
    name: "an unknown instance type",
    arrange: () => {},
    run: (d) => d.up({ requested: { instanceType: "t9.small" } }),
    code: "instance-type-not-offered",
    says: [/t9\.small/, /--instance-type/],
  },
  {
    name: "unknown subnets",
    arrange: () => {},
    run: (d) => d.up({ requested: { subnets: ["subnet-0123456789abcdef0"] } }),
    code: "subnet-unknown",
    says: [/subnet-0123456789abcdef0/, /describe-subnets/],
  },
  {
    name: "too few addresses left in the quota",
    arrange: (d) => {
      d.cloud.ec2.catalogue.maxElasticIps = 2;
    },
    code: "quota-reached",
    says: [/3 Elastic IP addresses are needed/, /has a quota of 2/, /Service Quotas|--private/],
  },
  {
    name: "the bucket's name taken by another account",
    arrange: (d) => d.cloud.s3.addBucket("raft-lite-raft-lite-123456789012-us-east-1", "999999999999"),
    code: "not-permitted",
    says: [/bucket raft-lite-raft-lite-123456789012-us-east-1, which may belong to another account/],
  },
  {
    name: "an unrelated IAM role with the same name",
    arrange: (d) => {
      const name = "raft-lite-raft-lite-us-east-1";
      const own = d.cloud.world.resource("role", new Map([["owner", "somebody"]]));
      d.cloud.iam.roles.all.set(name, { ...own, name, trust: "{}", description: "", policies: new Map() });
    },
    code: "name-taken",
    says: [
      /the IAM role raft-lite-raft-lite-us-east-1 already exists and does not belong to this cluster/,
      /--name/,
    ],
    leaves: [/^role/],
  },
  {
    name: "a denied launch, detected before any resource is created",
    arrange: (d) => d.cloud.misbehaviour.denied.add("ec2:RunInstances"),
    code: "not-permitted",
    says: [/not permitted: ec2:RunInstances/, /doctor --region us-east-1 --policy`/],
  },
  {
    name: "a vCPU quota that is exceeded partway through",
    arrange: (d) => {
      d.cloud.ec2.instances.vcpuQuota = 4;
      d.cloud.misbehaviour.denied.add("service-quotas:GetServiceQuota");
    },
    code: "quota-reached",
    says: [/quota of running instances in us-east-1/, /Service Quotas/],
    leaves: [/^instance/],
  },
  {
    name: "no capacity for instances in one zone",
    arrange: (d) => d.cloud.misbehaviour.withoutCapacity({ when: ({ input }) => input.DryRun !== true }),
    code: "no-capacity",
    says: [
      /currently has no capacity for a t3\.small in us-east-1a/,
      /run the command again later|--instance-type/,
    ],
    leaves: [/./],
  },
  {
    name: "instances that die right after their start",
    arrange: (d) => {
      d.cloud.ec2.instances.fateOf = () => ({
        afterMs: 0,
        code: "Client.InternalError",
        message: "Client error on launch",
      });
    },
    code: "instance-ended",
    says: [/terminated \(.*Client error on launch\)/, /run .*up.* again/],
    leaves: [/./],
  },
];

describe("a failed `ec2` command prints one line with the problem and advice", () => {
  test.each(REFUSALS)(
    "a failed `ec2` command prints one line with the cause and advice: $name",
    async ({ arrange, run = (d) => d.up(), code, says, leaves }) => {
      const d = onCloud();
      arrange(d);
      const ended = await run(d);
      expect(ended.error).toBeInstanceOf(RaftLiteError);
      const { message, code: actual } = ended.error as RaftLiteError;
      expect({ code: actual, message }).toEqual({ code, message: expect.not.stringContaining("\n") });
      for (const part of says) expect(message).toMatch(part);
      const left = inventory(d.cloud).map(({ kind, id }) => `${kind} ${id}`);
      for (const part of leaves ?? []) expect(left.filter((one) => part.test(one))).not.toEqual([]);
      if (leaves === undefined) expect(left).toEqual([]);
      else if (left.length > 1) {
        // The cluster is partly created, so the output must say what exists, and how to continue or undo it.
        expect(ended.stdout).toMatch(/\d+ of \d+ steps completed, and their changes were kept/);
        expect(ended.stdout).toMatch(
          /ec2 up --region us-east-1.*to resume.*ec2 destroy --region us-east-1.*to clean up/,
        );
      }
    },
  );
});

/** The AWS requests of `ec2 up` that change a resource or are otherwise essential. */
const NEEDED = [
  "sts:GetCallerIdentity",
  "ssm:GetParameter",
  "ssm:PutParameter",
  "s3:HeadBucket",
  "s3:CreateBucket",
  "s3:PutPublicAccessBlock",
  "s3:PutBucketTagging",
  "s3:PutObject",
  "iam:GetRole",
  "iam:CreateRole",
  "iam:PutRolePolicy",
  "iam:CreateInstanceProfile",
  "iam:AddRoleToInstanceProfile",
  "ec2:DescribeVpcs",
  "ec2:DescribeSubnets",
  "ec2:DescribeInstanceTypeOfferings",
  "ec2:CreateSecurityGroup",
  "ec2:AuthorizeSecurityGroupIngress",
  "ec2:CreateNetworkInterface",
  "ec2:AllocateAddress",
  "ec2:AssociateAddress",
  "ec2:CreateVolume",
  "ec2:RunInstances",
  "ec2:CreateTags",
  "ec2:AttachVolume",
];

test("a launch that is denied for lack of iam:PassRole reports that permission", async () => {
  const d = onCloud();
  const message =
    "You are not authorized to perform this operation. User: arn:aws:iam::123456789012:user/operator is not authorized to perform: iam:PassRole on resource: arn:aws:iam::123456789012:role/x because no identity-based policy allows the iam:PassRole action. Encoded authorization failure message: AbC";
  d.cloud.misbehaviour.refuse(
    "ec2",
    "RunInstances",
    { code: "UnauthorizedOperation", message, status: 403 },
    { when: ({ input }) => input.DryRun !== true },
  );
  const { error } = await d.up();
  expect(error?.message).toMatch(/^not permitted: ec2:RunInstances, which requires iam:PassRole \(/);
});

describe("`ec2 up` with one IAM permission missing", () => {
  test.each(NEEDED)(
    "`ec2 up` names the missing permission %s, and a rerun succeeds once it is granted",
    async (action) => {
      const d = onCloud();
      d.cloud.misbehaviour.denied.add(action);
      const { error, code } = await d.up();
      expect(code).toBeNull();
      expect((error as RaftLiteError).code).toBe("not-permitted");
      expect(error?.message).toContain(`not permitted: ${IAM_NAMES[action] ?? action}`);
      expect(
        untagged(d.cloud, "raft-cluster", "raft-lite").filter((one) => !one.startsWith("bucket")),
      ).toEqual([]);
      d.cloud.misbehaviour.denied.clear();
      expect((await d.up()).error).toBeNull();
      expect(untagged(d.cloud, "raft-cluster", "raft-lite")).toEqual([]);
    },
  );
});

/** The IAM permission for each operation whose permission has a different name. */
const IAM_NAMES: Readonly<Record<string, string>> = {
  "s3:HeadBucket": "s3:ListBucket",
  "s3:PutPublicAccessBlock": "s3:PutBucketPublicAccessBlock",
};

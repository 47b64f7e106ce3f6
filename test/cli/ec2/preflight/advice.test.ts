import { describe, expect, test } from "vitest";
import { forbidNewRoles, LAB_PROFILE, limitToFiveVcpus } from "../support/accounts.ts";
import type { Deployment, Run } from "../support/deployment.ts";
import { ingress, inventory } from "../support/inventory.ts";
import { instanceOf, onCloud, running } from "../support/on-cloud.ts";

/** Each test runs the very line that a command has advised. */

const WELL = { code: 0, error: null };

const linesIn = (text = ""): string[] => [...text.matchAll(/`([^`]* ec2 [^`]*)`/g)].map(([, line]) => line!);

/** Runs the commands that an error names, in order, and expects a healthy cluster. */
async function follow(d: Deployment, { error }: Run): Promise<void> {
  const lines = linesIn(error?.message);
  expect(lines, error?.message).not.toEqual([]);
  for (const line of lines) expect(await d.type(line), line).toMatchObject(WELL);
  expect(await d.status()).toMatchObject(WELL);
}

const typesOf = (d: Deployment): string[] =>
  [...d.cloud.ec2.instances.all.values()].filter(({ state }) => state === "running").map(({ type }) => type);

function withoutCapacityFor(d: Deployment, ...types: string[]): void {
  d.cloud.misbehaviour.withoutCapacity({
    when: ({ input }) => input.DryRun !== true && types.includes(String(input.InstanceType)),
  });
}

/** Returns the ids of three subnets that assign no public addresses, in a VPC of their own. */
function ownSubnets({ cloud: { ec2 } }: Deployment): string[] {
  const vpc = ec2.network.addVpc("10.1.0.0/16", false);
  return ec2.catalogue.zones
    .slice(0, 3)
    .map((zone, at) => ec2.network.addSubnet(vpc, zone, `10.1.${16 * at}`, false).id);
}

describe("a quota of 5 vCPUs", () => {
  test("`up` refuses before it creates anything, and advises a type that fits, with all other flags", async () => {
    const d = onCloud();
    limitToFiveVcpus(d.cloud);
    const subnets = ownSubnets(d);
    const refused = await d.up({
      requested: { nodes: 5, dataGb: 20, subnets },
      clientCidr: "198.51.100.0/24",
    });
    expect(inventory(d.cloud)).toEqual([]);
    expect(refused.error?.message).toContain(
      `up --instance-type t2.small --nodes 5 --data-gb 20 --subnets ${subnets.join(",")} --client-cidr 198.51.100.0/24`,
    );
    await follow(d, refused);
    expect(typesOf(d)).toEqual(Array(5).fill("t2.small"));
  });

  test("`doctor` names a type that passes", async () => {
    const d = onCloud();
    limitToFiveVcpus(d.cloud);
    const instanceType = /FAILED .*--instance-type (\S+)/.exec((await d.doctor()).stdout)?.[1];
    expect(await d.doctor({ requested: { instanceType } })).toMatchObject(WELL);
  });

  test.each([
    { nodes: 3, types: ["t3.small", "t3.small", "t2.small"] },
    { nodes: 5, types: Array(5).fill("t2.small") },
  ] as const)(
    "where only the launch tells the quota, the advice completes $nodes nodes",
    async ({ nodes, types }) => {
      const d = onCloud();
      limitToFiveVcpus(d.cloud);
      forbidNewRoles(d.cloud);
      const refused = await d.up({ requested: { nodes, instanceProfile: LAB_PROFILE } });
      expect(refused.error?.message).toMatch(/\(AWS says: .*vCPU limit of 5.*\)$/);
      await follow(d, refused);
      expect(typesOf(d)).toEqual(types);
    },
  );

  test("after a refusal for vCPUs only a smaller type is advised, even if the count leaves room", async () => {
    const d = onCloud();
    const error = { code: "VcpuLimitExceeded", message: "More than your limit allows." };
    d.cloud.misbehaviour.refuse("ec2", "RunInstances", error, {
      when: ({ input }) => input.InstanceType !== "t2.small",
    });
    await follow(d, await d.up());
  });

  test("no type is advised if none fits", async () => {
    const d = onCloud();
    d.cloud.ec2.instances.vcpuQuota = 2;
    const { error } = await d.up();
    expect(error?.message).toContain("Service Quotas");
    expect(error?.message).not.toContain("--instance-type");
  });

  test("a type that a node's zone lacks is not advised", async () => {
    const d = onCloud();
    limitToFiveVcpus(d.cloud);
    d.cloud.ec2.catalogue.notOffered.add("t2.small us-east-1b");
    expect((await d.up()).error?.message).not.toContain("t2.small");
  });
});

describe("a lack of capacity", () => {
  test("`up` advises one type after another", async () => {
    const d = onCloud();
    withoutCapacityFor(d, "t3.small", "t3a.small");
    const [line = ""] = linesIn((await d.up()).error?.message);
    await follow(d, await d.type(line));
    expect(typesOf(d)).toEqual(Array(3).fill("t2.small"));
  });

  test("a cluster grows with the advised type", async () => {
    const d = await running();
    withoutCapacityFor(d, "t3.small");
    await follow(d, await d.up({ requested: { nodes: 5 } }));
    expect(typesOf(d)).toHaveLength(5);
  });

  test.each([{}, { newNode: true }, { keepId: true, force: true }])(
    "`replace` with %o goes on with the advised type",
    async (flags) => {
      const d = await running();
      withoutCapacityFor(d, "t3.small");
      await follow(d, await d.replace("B", flags));
      expect(typesOf(d)).toEqual(["t3.small", "t3.small", "t3a.small"]);
    },
  );

  test("a stopped instance that cannot start is replaced", async () => {
    const d = await running();
    for (const id of "AB") d.cloud.ec2.instances.stop(instanceOf(d, id));
    const error = { code: "InsufficientInstanceCapacity", message: "Insufficient capacity." };
    d.cloud.misbehaviour.refuse("ec2", "StartInstances", error);
    await follow(d, await d.up());
  });
});

describe("too few Elastic IPs", () => {
  test("`--private` is accepted when the quota is found in advance", async () => {
    const d = onCloud();
    d.cloud.ec2.catalogue.maxElasticIps = 2;
    await follow(d, await d.up());
  });

  test("`--private` is accepted partway, releases the addresses, and admits the VPC", async () => {
    const d = onCloud();
    d.cloud.ec2.catalogue.maxElasticIps = 2;
    d.cloud.misbehaviour.denied.add("ec2:DescribeAccountAttributes");
    const refused = await d.up();
    expect(d.cloud.ec2.addresses.all.size).toBe(2);
    await follow(d, refused);
    expect(d.cloud.ec2.addresses.all.size).toBe(0);
    expect(ingress(d.cloud).join()).toContain("8000-8000 172.31.0.0/16");
    expect((await d.up()).stdout).toContain("nothing to do");
  });

  test("`--private` is not advised for a cluster that runs", async () => {
    const d = await running();
    d.cloud.ec2.catalogue.maxElasticIps = 4;
    const { error } = await d.up({ requested: { nodes: 5 } });
    expect(error).toMatchObject({ code: "quota-reached", message: expect.not.stringContaining("--private") });
    expect((await d.doctor({ requested: { nodes: 5 } })).stdout).not.toContain("--private");
  });
});

test("the line that goes on after a failure keeps `--client-cidr`", async () => {
  const d = onCloud();
  d.cloud.misbehaviour.denied.add("s3:CreateBucket");
  const [line = ""] = linesIn((await d.up({ clientCidr: "198.51.100.0/24" })).stdout);
  d.cloud.misbehaviour.denied.clear();
  expect(await d.type(line)).toMatchObject(WELL);
  expect(ingress(d.cloud).join()).toContain("198.51.100.0/24");
});

describe("--private", () => {
  const PRIVATE = { requested: { private: true } };
  const clients = (d: Deployment): string[] =>
    ingress(d.cloud).flatMap((rule) => /8000 (\S+)/.exec(rule)?.[1] ?? []);

  test("`up` and `authorize` admit the VPC by default", async () => {
    const d = onCloud();
    await d.up(PRIVATE);
    expect(clients(d)).toEqual(["172.31.0.0/16"]);
    await d.authorize();
    expect(clients(d)).toEqual(["172.31.0.0/16"]);
  });

  test("given blocks are not widened, and a note tells how to admit the VPC", async () => {
    const d = onCloud();
    const { stdout } = await d.up({ ...PRIVATE, clientCidr: "198.51.100.7" });
    expect(clients(d)).toEqual(["198.51.100.7/32"]);
    await d.type(linesIn(/clients in the VPC cannot connect.*/.exec(stdout)?.[0])[0]!);
    expect(clients(d)).toEqual(["198.51.100.7/32", "172.31.0.0/16"]);
    expect((await d.up()).stdout).not.toContain("note:");
  });

  test("a bare `authorize` first names what it opens and revokes, and the line that admits those blocks again", async () => {
    const d = onCloud();
    await d.up({ ...PRIVATE, clientCidr: "10.8.0.0/24,10.9.0.0/24" });
    const { stdout } = await d.authorize();
    expect(stdout).toMatch(
      /private, so this opens port 8000 to its whole VPC, 172\.31\.0\.0\/16\nnote: this revokes 10\.8\.0\.0\/24, 10\.9\.0\.0\/24 .*\n.*\+ port 8000/,
    );
    expect(clients(d)).toEqual(["172.31.0.0/16"]);
    expect((await d.type(linesIn(stdout)[0]!)).stdout).not.toContain("note:");
    expect(clients(d)).toEqual(["172.31.0.0/16", "10.8.0.0/24", "10.9.0.0/24"]);
    expect((await d.authorize({ add: true })).stdout).not.toContain("note:");
    expect((await d.authorize()).stdout.match(/^note: \w+ \w+/gm)).toEqual(["note: this revokes"]);
  });

  test("the estimate and `status` count the public addresses that default subnets assign", async () => {
    const costOfTenHours = async (d: Deployment): Promise<number> => {
      d.comeBack(10 * 3_600_000);
      const { error, stdout } = await d.status({ json: true });
      expect(error).toBeNull();
      return JSON.parse(stdout).nodes[0].usdSoFar;
    };
    const d = onCloud();
    expect((await d.up(PRIVATE)).stdout).toMatch(
      /note: the subnets of A, B, C give[\s\S]*3 public IPv4 addresses +\$10\.95/,
    );
    expect(await costOfTenHours(d)).toBeCloseTo(60.82 / 3 / 73, 2);
    await d.destroy({ deleteData: true });
    expect((await d.up({ requested: { private: true, subnets: ownSubnets(d) } })).stdout).not.toContain(
      "public",
    );
    expect(await costOfTenHours(d)).toBeCloseTo(49.87 / 3 / 73, 2);
  });
});

import { describe, expect, test } from "vitest";
import { runUnchanged } from "../support/changes.ts";
import type { Deployment } from "../support/deployment.ts";
import { bundleOf } from "../support/deployment.ts";
import { ingress, inventory } from "../support/inventory.ts";
import { instanceOf, launchOf, onCloud, running } from "../support/on-cloud.ts";

/** What the `ec2` commands leave alone, unless a flag says otherwise. */

const ROLE = "raft-lite-raft-lite-us-east-1";

const sources = (d: Deployment) =>
  ingress(d.cloud).map((rule) => rule.replace(/^\S+ tcp /, "").replace(/sg-\w+/, "peers"));
const instances = (d: Deployment, ids: string) => [...ids].map((id) => instanceOf(d, id).id);
const dataVolumes = (d: Deployment) => d.nodes.nodes().map(({ launched }) => launched.volumeId);

describe("resources that are not the cluster's", () => {
  test("`destroy --name` deletes only that cluster, although its name begins another's", {
    tags: "long",
  }, async () => {
    const d = await running();
    const before = inventory(d.cloud);
    for (const line of ["up --private --auth --wait 0", "destroy --delete-data"])
      expect(await d.type(`${line} --name raft`)).toMatchObject({ code: 0 });
    expect(inventory(d.cloud)).toEqual(before);
  });

  test.for([
    ["no tags", []],
    ["another cluster's tag", [["raft-cluster", "other"]]],
  ] as const)("`destroy` and `up` leave resources with the cluster's names and %s", async ([, tags]) => {
    const d = await running();
    for (const { kind, id, tags: own } of inventory(d.cloud)) {
      // These three kinds are found by their names alone.
      if (kind === "parameter") d.cloud.ssm.parameters.delete(id);
      else if (kind === "bucket") d.cloud.s3.buckets.delete(id);
      else if (kind !== "object") {
        const retagged = own as Map<string, string>;
        retagged.clear();
        for (const [key, value] of tags) retagged.set(key, value);
      }
    }
    expect(await runUnchanged(d, "destroy --delete-data --yes")).toMatchObject({ code: 0 });
    const refusal = async () => (await runUnchanged(d, "up --yes")).error?.message;
    expect(await refusal()).toContain(`the IAM role ${ROLE} already exists and does not belong`);
    d.cloud.iam.roles.all.clear();
    for (const profile of d.cloud.iam.profiles.values()) profile.role = null;
    expect(await refusal()).toContain(`the instance profile ${ROLE} already exists and does not belong`);
    d.cloud.iam.profiles.clear();
    expect(await refusal()).toMatch(/^the security group .* already exists and does not belong/);
  });

  test.for([
    [
      "IAM role",
      "CreateRole",
      {
        RoleName: ROLE,
        AssumeRolePolicyDocument:
          '{"Version":"2012-10-17","Statement":[{"Effect":"Allow","Principal":{"Service":"ec2.amazonaws.com"},"Action":"sts:AssumeRole"}]}',
      },
    ],
    ["instance profile", "CreateInstanceProfile", { InstanceProfileName: ROLE }],
    [
      "security group",
      "CreateSecurityGroup",
      {
        GroupName: "raft-lite-raft-lite",
        Description: "theirs",
        TagSpecifications: [{ ResourceType: "security-group", Tags: [{ Key: "owner", Value: "somebody" }] }],
      },
    ],
  ] as const)(
    "`up` does not adopt a foreign %s that appears during its question",
    async ([what, operation, input]) => {
      const d = onCloud();
      const [VpcId] = d.cloud.ec2.network.vpcs.keys();
      d.whileAsked = () =>
        what === "security group"
          ? d.cloud.handle("ec2", operation, { ...input, VpcId })
          : d.cloud.handle("iam", operation, input);
      expect((await d.up()).error).toMatchObject({
        code: "name-taken",
        message: expect.stringContaining(what),
      });
    },
  );

  test("backups outlive their cluster, and a new cluster of that name writes to another folder", async () => {
    const d = onCloud();
    d.cloud.s3.addBucket("safe", d.cloud.world.account);
    await d.type("up --backup-to s3://safe");
    const first = launchOf(d, "A").backupFolder;
    for (const line of [
      "up --backup-to none",
      "up --backup-to s3://safe",
      "destroy --delete-data",
      "up --backup-to s3://safe",
    ])
      expect(await d.type(line)).toMatchObject({ code: 0 });
    expect(d.cloud.calls.filter(({ input }) => input.Bucket === "safe")).toEqual([]);
    expect(launchOf(d, "A").backupFolder).not.toBe(first);
  });

  test("--backup-to rejects the bucket that `destroy` empties", async () => {
    const { error } = await runUnchanged(
      onCloud(),
      "up --backup-to s3://raft-lite-raft-lite-123456789012-us-east-1",
    );
    expect(error?.message).toContain("use another bucket");
  });
});

test("--yes and --json do not make `destroy` delete data, and it says what it will delete", async () => {
  const d = await running();
  const volumes = dataVolumes(d);
  d.answer = false;
  expect((await d.destroy()).stdout).toContain("3 data volumes will be kept");
  const { stdout } = await d.destroy({ deleteData: true });
  expect(stdout).not.toContain("will be kept");
  for (const id of volumes) expect(stdout).toContain(id);
  expect(await d.type("destroy --yes --json")).toMatchObject({ code: 0 });
  expect(inventory(d.cloud).map(({ id }) => id)).toEqual([
    "/raft-lite/raft-lite/tokens",
    ...volumes.toSorted(),
  ]);
});

test("the line that resumes `destroy` has --delete-data only if the failed run had it", async () => {
  const d = await running();
  d.cloud.misbehaviour.denied.add("ec2:TerminateInstances");
  expect((await d.destroy()).stdout).toMatch(/ec2 destroy --region \S+ to resume/);
  expect((await d.destroy({ deleteData: true })).stdout).toMatch(
    /ec2 destroy --delete-data --region \S+ to resume/,
  );
});

test("`up` only adds address blocks, and `authorize` revokes only the old blocks of the client port", async () => {
  const d = await running();
  const group = [...d.cloud.ec2.network.groups.values()].find(({ name }) => name !== "default")!;
  group.rules.push({ protocol: "tcp", fromPort: 22, toPort: 22, source: "192.0.2.0/24", description: "" });
  const others = ["7000-7000 peers", "22-22 192.0.2.0/24"];
  const expectClients = async (line: string, ...blocks: string[]) => {
    expect(await d.type(line)).toMatchObject({ code: 0 });
    expect(sources(d).sort(), line).toEqual([...others, ...blocks.map((one) => `8000-8000 ${one}`)].sort());
  };
  await expectClients("up --client-cidr 10.0.0.0/8", "198.51.100.7/32", "10.0.0.0/8");
  await expectClients("authorize --client-cidr 10.0.0.0/8,192.0.2.9", "10.0.0.0/8", "192.0.2.9/32");
  await expectClients("up", "10.0.0.0/8", "192.0.2.9/32");
  await expectClients("authorize --add", "10.0.0.0/8", "192.0.2.9/32", "198.51.100.7/32");
  await expectClients("authorize", "198.51.100.7/32");
  expect((await runUnchanged(d, "authorize --client-cidr 10.0.0.1/8")).error).not.toBeNull();
  // The old block stays if the new one cannot be admitted.
  d.cloud.misbehaviour.denied.add("ec2:AuthorizeSecurityGroupIngress");
  expect((await d.type("authorize --client-cidr 10.0.0.0/8")).error).not.toBeNull();
  expect(sources(d)).toContain("8000-8000 198.51.100.7/32");
});

test("`authorize` revokes nothing if AWS names no block of a private cluster's VPC", async () => {
  const d = onCloud();
  await d.type("up --private --wait 0");
  for (const vpc of d.cloud.ec2.network.vpcs.values()) Object.assign(vpc, { cidr: undefined });
  expect((await runUnchanged(d, "authorize")).error?.message).toContain("no CIDR block for the VPC");
});

test("`up`, `update` and `replace` keep the volumes, the secrets and the backup setting", async () => {
  const d = onCloud();
  await d.type("up --auth --backup-to s3://safe");
  const state = () => ({
    volumes: dataVolumes(d).sort(),
    secrets: ["secret", "tokens", "ca"].map(
      (name) => d.cloud.ssm.parameters.get(`/raft-lite/raft-lite/${name}`)!.value,
    ),
    backupTo: JSON.parse(d.cloud.ssm.parameters.get("/raft-lite/raft-lite/cluster")!.value).backupTo,
    others: instances(d, "AC"),
  });
  const before = state();
  d.bundle = bundleOf("second");
  for (const line of ["up --yes", "update --yes", "replace B --yes", "replace B --force"]) {
    expect(await d.type(line)).toMatchObject({ code: 0 });
    expect(state(), line).toEqual(before);
  }
});

test("`up` does not overwrite a record or a secret that appears during its question", async () => {
  const d = onCloud();
  const values = { secret: "s".repeat(64), tokens: `admin ${"t".repeat(64)} all` };
  const store = (name: string, Value: string) =>
    d.cloud.handle("ssm", "PutParameter", {
      Name: `/raft-lite/raft-lite/${name}`,
      Value,
      Type: name === "cluster" ? "String" : "SecureString",
    });
  const stored = (name: string) => d.cloud.ssm.parameters.get(`/raft-lite/raft-lite/${name}`)?.value;
  d.whileAsked = () => store("cluster", "theirs");
  expect((await d.up()).error).not.toBeNull();
  expect(stored("cluster")).toBe("theirs");
  d.cloud.ssm.parameters.clear();
  d.whileAsked = () => Promise.all([store("secret", values.secret), store("tokens", values.tokens)]);
  expect(await d.type("up --auth --wait 0")).toMatchObject({ code: 0 });
  expect({ secret: stored("secret"), tokens: stored("tokens") }).toEqual(values);
});

test.for([
  ["replace B", "ec2:AttachVolume"],
  ["replace B --keep-id --force", "ec2:AttachVolume"],
  ["replace B --keep-id --force", "ssm:PutParameter"],
] as const)(
  "a rerun of `%s` keeps the new instance and volume, after a denial of %s",
  async ([line, action]) => {
    const d = await running();
    const { ec2, misbehaviour } = d.cloud;
    ec2.instances.fateOf = () => {
      misbehaviour.denied.add(action);
      return null;
    };
    expect((await d.type(line)).error).toMatchObject({ code: "not-permitted" });
    ec2.instances.fateOf = () => null;
    misbehaviour.denied.clear();
    d.comeBack();
    const made = () => [...ec2.instances.all.keys(), ...ec2.volumes.all.keys()];
    const before = made();
    expect(await d.type(line)).toMatchObject({ code: 0 });
    expect(made()).toEqual(before);
  },
);

test("`up` leaves an instance and a volume of a node that another run is adding", async () => {
  const d = await running();
  const { instances, volumes } = d.cloud.ec2;
  const tags = new Map([
    ["raft-cluster", "raft-lite"],
    ["raft-id", "D"],
  ]);
  const volume = volumes.all.get(launchOf(d, "C").volumeId)!;
  volumes.all.set("vol-1", { ...volume, id: "vol-1", tags, attachment: null, state: "available" });
  instances.all.set("i-1", { ...instanceOf(d, "C"), id: "i-1", tags });
  expect((await runUnchanged(d, "up --yes")).stdout).toContain("nothing to do");
});

describe("refusals that --yes does not override", () => {
  const expectRefusal = async (d: Deployment, line: string, code: string) =>
    expect((await runUnchanged(d, line)).error, line).toMatchObject({ code });

  test("`replace` needs --force if the others have no majority", async () => {
    const d = await running();
    d.nodes.broken.add("A");
    for (const flag of ["", " --new-node", " --keep-id", " --keep-id --force"])
      await expectRefusal(d, `replace B --yes${flag}`, "majority-in-danger");
    expect(await d.type("replace B --force --wait 0")).toMatchObject({ code: 0 });
  });

  test("`replace --keep-id` needs --force for a healthy node, also the second time", async () => {
    const d = await running();
    await expectRefusal(d, "replace B --keep-id --yes", "node-is-well");
    expect(await d.type("replace B --keep-id --force")).toMatchObject({ code: 0 });
    expect((await runUnchanged(d, "replace B --keep-id --yes")).stdout).toContain("has already rejoined");
    const [before] = instances(d, "B");
    await d.type("replace B --keep-id --force");
    expect(instances(d, "B")).not.toEqual([before]);
  });

  test.for(["replace A", "replace A --keep-id --force"])(
    "`replace` needs --force after an unfinished `%s`",
    async (line) => {
      const d = await running();
      d.cloud.misbehaviour.denied.add("ec2:TerminateInstances");
      expect((await d.type(line)).error).not.toBeNull();
      d.cloud.misbehaviour.denied.clear();
      d.nodes.wipe("B");
      for (const flag of ["", " --new-node", " --keep-id"])
        await expectRefusal(d, `replace B --yes${flag}`, "replacement-under-way");
      d.answer = false;
      for (const flag of ["", " --keep-id"])
        expect(await runUnchanged(d, `replace B --force${flag}`)).toMatchObject({ code: 1 });
    },
  );

  test("`replace` keeps the old instance if it could not launch a new one", async () => {
    const d = await running();
    await expectRefusal(d, "replace B --yes --instance-type t9.small", "instance-type-not-offered");
    d.cloud.misbehaviour.denied.add("ec2:RunInstances");
    for (const flag of ["", " --new-node", " --keep-id"])
      await expectRefusal(d, `replace B --yes --force${flag}`, "not-permitted");
  });

  test("`update` takes no second node down", async () => {
    const d = await running();
    d.bundle = bundleOf("second");
    d.nodes.broken.add("B").add("C");
    expect((await d.type("update --yes")).error?.message).toContain("only one node may be down at a time");
    expect(d.nodes.installs).toEqual([]);
    instanceOf(d, "C").state = "stopped";
    await expectRefusal(d, "update --yes", "node-incomplete");
  });

  test("`up` gives no node an empty volume, and does not choose between two volumes", async () => {
    const d = await running();
    const { all } = d.cloud.ec2.volumes;
    const volume = all.get(launchOf(d, "B").volumeId)!;
    all.delete(volume.id);
    await expectRefusal(d, "up --yes", "data-volume-lost");
    for (const id of ["vol-1", "vol-2"]) all.set(id, { ...volume, id, attachment: null, state: "available" });
    await expectRefusal(d, "up --yes", "volumes-ambiguous");
  });
});

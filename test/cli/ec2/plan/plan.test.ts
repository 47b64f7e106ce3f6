import { describe, expect, test } from "vitest";
import type { ClusterRecord, FoundInstance, FoundResources } from "../../../../cli/ec2/plan/model.ts";
import { resourceNames } from "../../../../cli/ec2/plan/names.ts";
import { planAuthorize, planDestroy, planReplace, planUp } from "../../../../cli/ec2/plan/plan.ts";
import type { DeployStep } from "../../../../cli/ec2/plan/steps.ts";
import { stepText } from "../../../../cli/ec2/plan/steps.ts";

const IDS = ["A", "B", "C"] as const;
const BUNDLE = { sha256: "b".repeat(64), version: "1.0.0" };
const PLACE = { region: "us-east-1", line: (words: string) => `raft-lite ec2 ${words}` };
const POLICY = '{"policy":"of the role"}';

const RECORD: ClusterRecord = {
  format: 1,
  uid: "0123456789ab",
  vpcId: "vpc-1",
  nodes: IDS.map((id, at) => ({
    id,
    subnetId: `subnet-${id}`,
    zone: `us-east-1${"abc"[at]}`,
    privateAddress: `10.0.0.${at + 1}`,
  })),
  instanceType: "t3.small",
  dataGb: 10,
  isPrivate: false,
  bundle: BUNDLE,
  previousBundle: null,
  isRolledBack: false,
  createdAt: "2026-01-01T00:00:00.000Z",
};

const NOTHING: FoundResources = {
  record: null,
  hasSecret: false,
  bucket: null,
  role: null,
  profile: null,
  group: null,
  interfaces: [],
  volumes: [],
  addresses: [],
  instances: [],
  foreign: [],
};

/** The resources of a complete cluster. */
const WHOLE: FoundResources = {
  record: RECORD,
  hasSecret: true,
  bucket: { bundles: [BUNDLE.sha256], isTagged: true },
  role: { policy: POLICY },
  profile: { hasRole: true },
  group: {
    id: "sg-1",
    rules: [{ kind: "peers" }, { kind: "clients", cidr: "198.51.100.7/32" }],
  },
  interfaces: RECORD.nodes.map(({ id, zone, privateAddress }) => ({
    id: `eni-${id}`,
    node: id,
    zone,
    privateAddress: privateAddress ?? "",
    instanceId: `i-${id}`,
    generation: 1,
    replaced: null,
  })),
  volumes: RECORD.nodes.map(({ id, zone }) => ({
    id: `vol-${id}`,
    node: id,
    zone,
    sizeGb: 10,
    instanceId: `i-${id}`,
  })),
  addresses: RECORD.nodes.map(({ id }, at) => ({
    allocationId: `eipalloc-${id}`,
    node: id,
    address: `203.0.113.${at + 1}`,
    interfaceId: `eni-${id}`,
    associationId: `eipassoc-${id}`,
  })),
  instances: RECORD.nodes.map(({ id }) => ({
    id: `i-${id}`,
    node: id,
    state: "running",
    instanceType: "t3.small",
    bundle: BUNDLE.sha256,
    launchedAt: "2026-01-01T00:00:00.000Z",
  })),
  foreign: [],
};

function up(
  found: FoundResources,
  more: { record?: ClusterRecord; clientCidrs?: readonly string[] } = {},
): string[] {
  const { record = RECORD, clientCidrs = null } = more;
  return planUp({ record, clientCidrs, rolePolicy: POLICY, ...PLACE }, found).steps.map(short);
}

/** Returns a short label for a deployment step, such as `create-volume B`. */
function short(step: DeployStep): string {
  if ("node" in step && step.node !== null) return `${step.kind} ${step.node}`;
  if (step.kind === "open-port" || step.kind === "close-port") {
    return `${step.kind} ${step.rule.kind === "peers" ? "peers" : step.rule.cidr}`;
  }
  if (step.kind === "release-address") return `${step.kind} ${step.allocationId}`;
  return step.kind;
}

const without = <T extends { readonly node: string | null }>(list: readonly T[], node: string): T[] =>
  list.filter((one) => one.node !== node);

const instance = (node: "A" | "B" | "C", change: Partial<FoundInstance>): FoundInstance[] =>
  WHOLE.instances.map((one) => (one.node === node ? { ...one, ...change } : one));

describe("`ec2 up`", () => {
  test("`ec2 up` plans to create all resources in dependency order", () => {
    const record = { ...RECORD, nodes: RECORD.nodes.map((one) => ({ ...one, privateAddress: null })) };
    const steps = up(NOTHING, { record, clientCidrs: ["198.51.100.7/32"] });
    expect(steps).toEqual([
      "write-record",
      "create-secret",
      "create-bucket",
      "tag-bucket",
      "upload-bundle",
      "create-role",
      "write-role-policy",
      "create-profile",
      "add-role-to-profile",
      "create-group",
      "open-port peers",
      "open-port 198.51.100.7/32",
      ...IDS.flatMap((id) => [
        `create-interface ${id}`,
        `record-address ${id}`,
        `allocate-address ${id}`,
        `associate-address ${id}`,
        `create-volume ${id}`,
      ]),
      ...IDS.flatMap((id) => [`run-instance ${id}`, `attach-volume ${id}`]),
    ]);
  });

  test("`ec2 up` plans no steps for a complete cluster", () => {
    expect(up(WHOLE)).toEqual([]);
    expect(up(WHOLE, { clientCidrs: ["198.51.100.7/32"] })).toEqual([]);
  });

  const lacking: [what: string, found: Partial<FoundResources>, steps: string[]][] = [
    ["the secret", { hasSecret: false }, ["create-secret"]],
    ["the bucket", { bucket: null }, ["create-bucket", "tag-bucket", "upload-bundle"]],
    ["the bucket's tag", { bucket: { bundles: [BUNDLE.sha256], isTagged: false } }, ["tag-bucket"]],
    ["the bundle", { bucket: { bundles: ["c".repeat(64)], isTagged: true } }, ["upload-bundle"]],
    ["the role's policy", { role: { policy: null } }, ["write-role-policy"]],
    ["an up-to-date role policy", { role: { policy: "{}" } }, ["write-role-policy"]],
    ["the profile", { profile: null }, ["create-profile", "add-role-to-profile"]],
    ["the role in the profile", { profile: { hasRole: false } }, ["add-role-to-profile"]],
    [
      "the rule for the peer port",
      { group: { id: "sg-1", rules: [{ kind: "clients", cidr: "198.51.100.7/32" }] } },
      ["open-port peers"],
    ],
    [
      "a network interface, which gets its old address back",
      { interfaces: without(WHOLE.interfaces, "B"), instances: without(WHOLE.instances, "B") },
      ["create-interface B", "associate-address B", "run-instance B", "attach-volume B"],
    ],
    [
      "a public address",
      { addresses: without(WHOLE.addresses, "B") },
      ["allocate-address B", "associate-address B"],
    ],
    [
      "the association of a public address",
      { addresses: WHOLE.addresses.map((one) => (one.node === "B" ? { ...one, interfaceId: null } : one)) },
      ["associate-address B"],
    ],
    [
      "nothing, but has a spare address from a killed run",
      {
        addresses: [
          {
            allocationId: "eipalloc-2",
            node: "B",
            address: "203.0.113.9",
            interfaceId: null,
            associationId: null,
          },
          ...WHOLE.addresses,
        ],
      },
      ["release-address eipalloc-2"],
    ],
    ["an instance", { instances: without(WHOLE.instances, "C") }, ["run-instance C", "attach-volume C"]],
    [
      "an instance, because one is shutting down",
      { instances: instance("C", { state: "shutting-down" }) },
      ["run-instance C", "attach-volume C"],
    ],
    [
      "a running instance, because one is stopped",
      { instances: instance("C", { state: "stopped" }) },
      ["start-instance C"],
    ],
    [
      "a volume's attachment",
      { volumes: WHOLE.volumes.map((one) => (one.node === "A" ? { ...one, instanceId: null } : one)) },
      ["attach-volume A"],
    ],
    [
      "the last step of an interrupted replacement",
      { interfaces: WHOLE.interfaces.map((one) => (one.node === "A" ? { ...one, replaced: "i-old" } : one)) },
      ["end-replacement A"],
    ],
  ];
  test.each(lacking)("`ec2 up` repairs a cluster that lacks %s", (_, found, steps) => {
    expect(up({ ...WHOLE, ...found })).toEqual(steps);
  });

  test("`ec2 up` opens the port to the given addresses, and keeps the addresses allowed earlier", () => {
    expect(up(WHOLE, { clientCidrs: ["10.0.0.0/8"] })).toEqual(["open-port 10.0.0.0/8"]);
  });

  test("`ec2 up` allocates no public addresses for a private cluster", () => {
    const record = { ...RECORD, isPrivate: true };
    const found = { ...WHOLE, record, addresses: [] };
    expect(up(found, { record })).toEqual([]);
  });

  test("`ec2 up` fails before any change if a resource outside the cluster already has a required name", () => {
    expect(() => up({ ...NOTHING, foreign: ["the IAM role raft-lite-x"] })).toThrow(
      /the IAM role raft-lite-x already exists and does not belong to this cluster: choose another --name/,
    );
  });

  test("`ec2 up` fails if a node that has run before has lost its data volume", () => {
    const found = { ...WHOLE, volumes: without(WHOLE.volumes, "B") };
    expect(() => up(found)).toThrow(/the data volume of B is missing/);
  });

  test("`ec2 up` refuses to choose between two unattached volumes of one node", () => {
    const twin = { ...WHOLE.volumes[1]!, id: "vol-twin", instanceId: null };
    const used = { ...WHOLE, volumes: [twin, ...WHOLE.volumes] };
    expect(up(used)).toEqual([]);
    const free = { ...used, volumes: used.volumes.map((one) => ({ ...one, instanceId: null })) };
    expect(() => up(free)).toThrow(/2 data volumes are tagged with the id B \(vol-twin, vol-B\)/);
  });

  test("`ec2 up` identifies a node's instance by its network interface, and ignores a copy with the same tags", () => {
    const copy = { ...WHOLE.instances[1]!, id: "i-copy" };
    const found = { ...WHOLE, instances: [copy, ...WHOLE.instances] };
    expect(up(found)).toEqual([]);
    expect(planUp({ record: RECORD, clientCidrs: null, rolePolicy: POLICY, ...PLACE }, found).notes).toEqual([
      "the instance i-copy has the cluster's tag but does not belong to any node: remove its tags, or `raft-lite ec2 destroy` will terminate it too",
    ]);
    expect(planReplace("B", found)).toEqual([
      { kind: "begin-replacement", node: "B", instanceId: "i-B" },
      { kind: "terminate-instances", instances: [{ id: "i-B", node: "B" }] },
    ]);
  });

  test("`ec2 up` reports unexpected security group rules and instance types, and leaves them unchanged", () => {
    const found: FoundResources = {
      ...WHOLE,
      group: {
        id: "sg-1",
        rules: [...(WHOLE.group?.rules ?? []), { kind: "other", text: "tcp 22-22 from 0.0.0.0/0" }],
      },
      instances: instance("B", { instanceType: "t3.micro" }),
    };
    const { steps, notes } = planUp(
      { record: RECORD, clientCidrs: null, rolePolicy: POLICY, ...PLACE },
      found,
    );
    expect(steps).toEqual([]);
    expect(notes).toEqual([
      "the security group has a rule that raft-lite does not manage: tcp 22-22 from 0.0.0.0/0",
      "B (i-B) is a t3.micro, not a t3.small: run `raft-lite ec2 replace B` to change it",
    ]);
  });
});

describe("`ec2 replace`", () => {
  const marked = (replaced: string): FoundResources => ({
    ...WHOLE,
    interfaces: WHOLE.interfaces.map((one) => (one.node === "A" ? { ...one, replaced } : one)),
  });

  test("`ec2 replace` records that a replacement has begun before it terminates the old instance", () => {
    expect(planReplace("A", WHOLE).map(short)).toEqual(["begin-replacement A", "terminate-instances"]);
  });

  test("`ec2 replace` resumes a run that was interrupted before the old instance was terminated", () => {
    expect(planReplace("A", marked("i-A")).map(short)).toEqual(["terminate-instances"]);
  });

  test("a resumed `ec2 replace` does not terminate the new instance", () => {
    expect(planReplace("A", marked("i-old"))).toEqual([]);
    expect(planReplace("A", { ...marked("i-A"), instances: without(WHOLE.instances, "A") })).toEqual([]);
  });
});

describe("`ec2 authorize`", () => {
  test("`ec2 authorize` allows the new address before it removes the old one", () => {
    expect(planAuthorize(["192.0.2.1/32"], false, WHOLE).map(short)).toEqual([
      "open-port 192.0.2.1/32",
      "close-port 198.51.100.7/32",
    ]);
  });

  test("`ec2 authorize --add` keeps the addresses that are already allowed", () => {
    expect(planAuthorize(["192.0.2.1/32"], true, WHOLE).map(short)).toEqual(["open-port 192.0.2.1/32"]);
  });

  test("`ec2 authorize` plans no steps for an address that is already allowed", () => {
    expect(planAuthorize(["198.51.100.7/32"], false, WHOLE)).toEqual([]);
  });
});

describe("`ec2 destroy`", () => {
  test("`ec2 destroy` deletes resources in reverse dependency order, and the cluster record last", () => {
    expect(planDestroy(WHOLE, true).map(short)).toEqual([
      "terminate-instances",
      ...IDS.map((id) => `release-address eipalloc-${id}`),
      ...IDS.map((id) => `delete-interface ${id}`),
      ...IDS.map((id) => `delete-volume ${id}`),
      "delete-group",
      "delete-profile",
      "delete-role",
      "delete-bucket",
      "delete-secret",
      "delete-record",
    ]);
  });

  test("`ec2 destroy` keeps data volumes by default", () => {
    expect(
      planDestroy(WHOLE, false)
        .map(short)
        .filter((step) => step.startsWith("delete-volume")),
    ).toEqual([]);
    expect(planDestroy({ ...NOTHING, volumes: WHOLE.volumes }, false)).toEqual([]);
  });

  test("`ec2 destroy` plans no steps if no resource exists", () => {
    expect(planDestroy(NOTHING, true)).toEqual([]);
  });
});

test("every step of a deployment plan has its own description", () => {
  const names = resourceNames("lab", "123456789012", "us-east-1");
  const steps = [
    ...planUp({ record: RECORD, clientCidrs: ["0.0.0.0/0"], rolePolicy: POLICY, ...PLACE }, NOTHING).steps,
    ...planDestroy(WHOLE, true),
    ...planReplace("A", WHOLE),
  ];
  const texts = steps.map((step) => stepText(step, names));
  expect(new Set(texts).size).toBe(texts.length);
  expect(texts).toContain("+ port 8000 open to 0.0.0.0/0");
  expect(texts).toContain("- data volume of B and all its data (vol-B, 10 GB)");
});

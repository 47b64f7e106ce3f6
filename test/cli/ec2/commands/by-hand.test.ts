import { describe, expect, test } from "vitest";
import type { RaftLiteError } from "../../../../shared/errors.ts";
import type { Deployment } from "../support/deployment.ts";
import { inventory } from "../support/inventory.ts";
import { onCloud } from "../support/on-cloud.ts";

/** Tests the `ec2` commands after a user has changed resources by hand in the AWS console. */

async function running(): Promise<Deployment> {
  const d = onCloud();
  expect((await d.up()).code).toBe(0);
  return d;
}

const nodeOf = (d: Deployment, id: string) => d.nodes.nodes().find(({ launched }) => launched.id === id)!;

/** Returns a cluster without a majority: one node's volume is deleted, and another node's instance is terminated. */
async function deprived(): Promise<Deployment> {
  const d = await running();
  const [a, b] = [nodeOf(d, "A"), nodeOf(d, "B")];
  d.cloud.ec2.instances.end(b.instance, { Code: "Server.ScheduledStop", Message: "The hardware fails." });
  d.cloud.ec2.volumes.all.delete(a.launched.volumeId);
  await d.comeBack(600_000);
  return d;
}

describe("a node with lost data does not prevent the repair of the other nodes", () => {
  test("`ec2 up` first repairs the nodes that still have data, then reports the node whose volume is lost", async () => {
    const d = await deprived();
    expect((await d.status()).code).toBe(1);
    const { stdout, error } = await d.up();
    expect(stdout).toContain("note: the data volume of A is missing");
    expect((error as RaftLiteError).code).toBe("data-volume-lost");
    expect(nodeOf(d, "B").problem).toBeNull();
    expect((await d.status()).code).toBe(0);
    // A second run has nothing left to repair, so it only reports the lost volume.
    expect(((await d.up()).error as RaftLiteError).code).toBe("data-volume-lost");
  });

  test("`ec2 replace` restores a terminated node while another node's volume is lost", async () => {
    const d = await deprived();
    expect((await d.replace("B", { force: true })).code).toBe(0);
    expect(nodeOf(d, "B").problem).toBeNull();
    expect((await d.replace("A", { force: true })).stdout).toContain("D has joined the cluster");
  });
});

test("an EBS volume that has no node id tag is reported as unassigned, and `--delete-data` deletes it", {
  tags: "long",
}, async () => {
  const d = await running();
  const volume = {
    AvailabilityZone: "us-east-1a",
    Size: 8,
    VolumeType: "gp3",
    TagSpecifications: [{ ResourceType: "volume", Tags: [{ Key: "raft-cluster", Value: "raft-lite" }] }],
  };
  const { VolumeId } = (await d.cloud.handle("ec2", "CreateVolume", volume)) as unknown as {
    VolumeId: string;
  };
  await d.comeBack();
  expect((await d.up()).stdout).toContain("nothing to do");
  expect((await d.destroy()).stdout).toContain(`kept: data volume ${VolumeId} (unassigned, 8 GB`);
  expect((await d.up()).code).toBe(0);
  expect((await d.destroy({ deleteData: true })).code).toBe(0);
  expect(inventory(d.cloud)).toEqual([]);
});

describe("recreating a deleted resource while running instances still use the old copy", () => {
  test("`ec2 up` recreates a deleted secret, and advises restarting all nodes at once", async () => {
    const d = await running();
    d.cloud.ssm.parameters.delete("/raft-lite/raft-lite/secret");
    const { code, stdout } = await d.up();
    expect(code).toBe(0);
    expect(stdout).toMatch(
      /note: the cluster secret is missing.* restart them all at once: aws ec2 reboot-instances --instance-ids i-\w+ i-\w+ i-\w+ --region us-east-1\n/,
    );
  });

  test("`ec2 up` recreates a deleted instance profile, and warns that the instances still have the old profile", async () => {
    const d = await running();
    d.cloud.iam.profiles.clear();
    const { code, stdout } = await d.up();
    expect(code).toBe(0);
    expect(stdout).toMatch(
      /note: the instance profile is missing.*A, B, C still use the old one.*replace NODE/,
    );
  });

  test("the first `ec2 up` prints no note about a missing secret or instance profile", async () => {
    const { stdout } = await onCloud().up();
    expect(stdout).not.toContain("note:");
  });
});

describe("the cluster record in Parameter Store", () => {
  const RECORD = "/raft-lite/raft-lite/cluster";

  test("an unreadable cluster record in Parameter Store gives advice; without the record, resources are found by tag", async () => {
    const d = await running();
    d.cloud.ssm.parameters.get(RECORD)!.value = "{}";
    const { error } = await d.destroy();
    expect((error as RaftLiteError).code).toBe("record-unreadable");
    expect(error?.message).toMatch(
      /or delete it so that `.* ec2 up --region us-east-1` and `destroy` find the resources by their tags/,
    );
    d.cloud.ssm.parameters.delete(RECORD);
    const instances = d.cloud.ec2.instances.all.size;
    expect((await d.up()).code).toBe(0);
    expect(d.cloud.ec2.instances.all.size).toBe(instances);
    expect((await d.up()).stdout).toContain("nothing to do");
    d.cloud.ssm.parameters.delete(RECORD);
    expect((await d.destroy({ deleteData: true })).code).toBe(0);
    expect(inventory(d.cloud)).toEqual([]);
  });
});

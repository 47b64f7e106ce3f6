import { describe, expect, test } from "vitest";
import { readBackupAccount } from "../../../../cli/commands/ec2-flags.ts";
import { forbidNewRoles, LAB_PROFILE } from "../support/accounts.ts";
import type { Deployment } from "../support/deployment.ts";
import { bundleOf } from "../support/deployment.ts";
import { instanceOf, onCloud, running } from "../support/on-cloud.ts";

const STRANGER = "999988887777";
const RECORD = "/raft-lite/raft-lite/cluster";

function withForeignBuckets(): Deployment {
  const d = onCloud();
  for (const bucket of ["theirs", "theirs-too"]) d.nodes.backups.owners.set(bucket, STRANGER);
  return d;
}

describe.each([undefined, LAB_PROFILE])("the owner of the backup bucket (profile: %s)", (instanceProfile) => {
  async function started(): Promise<Deployment> {
    const d = withForeignBuckets();
    if (instanceProfile !== undefined) forbidNewRoles(d.cloud);
    expect((await d.up({ requested: { instanceProfile } })).error).toBeNull();
    return d;
  }

  test("another account's bucket gets no backup without --backup-account", async () => {
    const d = await started();
    const { error } = await d.type("up --backup-to s3://theirs/raft");
    expect(error?.message).toContain("pass --backup-account ID");
    expect(d.nodes.backups.taken).toEqual([]);
    expect((await d.type(`up --backup-account ${STRANGER}`)).error).toBeNull();
    expect(d.nodes.backups.taken).toHaveLength(1);
  });

  test("the account stays with its bucket, on new instances and in printed commands", async () => {
    const d = await started();
    await d.type(`up --backup-to s3://theirs/raft --backup-account ${STRANGER}`);
    await d.replace("A");
    expect(instanceOf(d, "A").userData.includes(STRANGER)).toBe(instanceProfile !== undefined);
    expect((await d.type("up --backup-to s3://theirs/moved")).error).toBeNull();
    const flags = `--backup-to s3://theirs/moved --backup-account ${STRANGER}`;
    expect((await d.type("up --backup-to s3://theirs-too")).error?.message).toContain(`up ${flags}`);
    expect((await d.type(`up ${flags}`)).error).toBeNull();
    expect((await d.destroy()).stdout).toContain(flags);
  });

  test("a bucket that was chosen without an account keeps working", async () => {
    const d = await started();
    await d.type(`up --backup-to s3://theirs/raft --backup-account ${STRANGER}`);
    const stored = d.cloud.ssm.parameters.get(RECORD)!;
    stored.value = JSON.stringify({ ...JSON.parse(stored.value), backupAccount: undefined });
    d.bundle = bundleOf("second");
    for (const line of ["up", "update", "replace B", "up --backup-to s3://theirs/raft"])
      expect((await d.type(line)).error, line).toBeNull();
    expect(d.nodes.backups.taken).toHaveLength(2);
    expect(d.cloud.ssm.parameters.get(RECORD)!.value).not.toContain("backupAccount");
  });
});

test("instances with a given profile need this release to check the owner", async () => {
  const d = onCloud();
  forbidNewRoles(d.cloud);
  await d.up({ requested: { instanceProfile: LAB_PROFILE } });
  d.bundle = bundleOf("second");
  expect((await d.type("up --backup-to s3://safe")).error?.message).toMatch(/run `.* update.*` first/);
});

test("--backup-account needs a bucket, and an account ID", async () => {
  const d = await running();
  expect((await d.type(`up --backup-account ${STRANGER}`)).error?.message).toContain("pass --backup-to");
  expect(readBackupAccount("9999-8888-7777")).toBe(STRANGER);
  expect(() => readBackupAccount("production")).toThrow("12 digits");
});

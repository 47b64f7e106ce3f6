import { readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { gzipSync } from "node:zlib";
import { afterAll, beforeAll, describe, expect, test } from "vitest";
import { Sandbox } from "../../../support/process/sandbox.ts";
import { backupFile } from "../support/backup-file.ts";
import { runUnchanged } from "../support/changes.ts";
import type { Deployment } from "../support/deployment.ts";
import { launchOf, onCloud, running } from "../support/on-cloud.ts";

const sandbox = new Sandbox();
let file: string;
let other: string;

beforeAll(async () => {
  file = await backupFile(sandbox, "monday");
  other = await backupFile(sandbox, "tuesday");
});
afterAll(() => sandbox.dispose());

function saved(content: Uint8Array): string {
  const path = join(sandbox.directory, "input");
  writeFileSync(path, content);
  return path;
}

const uploads = ({ cloud }: Deployment): string[] =>
  [...cloud.s3.buckets.values()]
    .flatMap(({ objects }) => [...objects.keys()])
    .filter((key) => key.includes("backup"));

async function expectRestored(d: Deployment, from: string, ids = "ABC"): Promise<void> {
  expect([...d.nodes.restored]).toEqual([[launchOf(d, "A").volumeId, readFileSync(from)]]);
  for (const id of ids) expect(launchOf(d, id).joins, id).toBe(true);
  expect((await d.status()).code).toBe(0);
  expect(uploads(d)).toEqual([]);
}

describe("`ec2 up --restore`", () => {
  test.each([
    ["--auth", "ABC"],
    ["--private --nodes 5", "ABCDE"],
  ])(
    "with %s, one node restores the backup, the others join it, and the upload is deleted",
    async (flags, ids) => {
      const d = onCloud();
      const from = saved(gzipSync(readFileSync(file)));
      const { error, stdout } = await d.type(`up --restore ${from} ${flags}`);
      expect(error).toBeNull();
      expect(stdout).toContain(`restored from ${from}, which has 1 key\n`);
      await expectRestored(d, from, ids);
    },
  );

  test("a later instance of the first node never restores, even with an empty volume", async () => {
    const d = onCloud();
    await d.up({ restore: file, wait: 0 });
    d.comeBack();
    d.nodes.nodes();
    await d.status();
    d.nodes.wipe("A");
    expect((await d.replace("A", { keepId: true })).error).toBeNull();
    expect(launchOf(d, "A").restoreFrom).toBe("");
    expect(d.nodes.restored.size).toBe(1);
  });

  test("after --wait 0, a plain `up` waits for the nodes and deletes the upload", async () => {
    const d = onCloud();
    expect((await d.up({ restore: file, wait: 0 })).stdout).toContain("to delete the uploaded copy");
    expect(uploads(d)).toHaveLength(1);
    expect((await d.up()).error).toBeNull();
    await expectRestored(d, file);
  });

  test("if the first node does not start, no other instance is launched", async () => {
    const d = onCloud();
    d.nodes.broken.add("A");
    expect((await d.up({ restore: file })).error).toMatchObject({ code: "not-ready" });
    expect(d.nodes.nodes()).toHaveLength(1);
    d.nodes.broken.clear();
    expect((await d.up({ restore: file })).error).toBeNull();
    await expectRestored(d, file);
  });

  test("before the upload, only the same file resumes the restore", async () => {
    const d = onCloud();
    d.cloud.misbehaviour.denied.add("s3:PutObject");
    const { stdout } = await d.up({ restore: file });
    d.cloud.misbehaviour.denied.clear();
    expect((await runUnchanged(d, "up")).error).toMatchObject({ code: "backup-missing" });
    expect((await runUnchanged(d, `up --restore ${other}`)).error).toMatchObject({ code: "cluster-exists" });
    expect(stdout).toMatch(/ec2 up --restore \S+monday\S+ --region \S+ to resume/);
    expect((await d.up({ restore: file })).error).toBeNull();
    await expectRestored(d, file);
  });

  test("a repeated command says that it restores nothing", async () => {
    const d = onCloud();
    await d.up({ restore: file });
    const { code, stdout } = await runUnchanged(d, `up --restore ${file}`);
    expect([code, stdout]).toEqual([0, expect.stringContaining("keeps its current data")]);
  });

  test("it refuses a cluster that exists, or that has left its volumes", async () => {
    const d = await running();
    expect((await runUnchanged(d, `up --restore ${file}`)).error?.message).toContain("already exists");
    await d.destroy();
    expect((await runUnchanged(d, `up --restore ${file}`)).error?.message).toContain("has left data volumes");
  });

  test.each([
    ["a truncated file", () => saved(readFileSync(file).subarray(0, -9)), "backup-damaged"],
    ["an export", () => saved(Buffer.from('[{"key":"a","value":""}]')), "no-backup"],
    ["a missing file", () => `${file}.absent`, "backup-unreadable"],
    ["a pipe", () => "-", "wrong-usage"],
    ["an S3 URL", () => "s3://safe/hour-01.backup.gz", "wrong-usage"],
  ])("it creates nothing for %s", async (_, path, code) => {
    expect((await runUnchanged(onCloud(), `up --restore ${path()}`)).error).toMatchObject({ code });
  });

  test("--dry-run uploads nothing", async () => {
    const { code, stdout } = await runUnchanged(onCloud(), `up --restore ${file} --dry-run`);
    expect([code, stdout]).toEqual([0, expect.stringContaining("+ backup in the bucket")]);
  });

  test("the command that avoids a quota keeps --restore", async () => {
    const d = onCloud();
    d.cloud.ec2.catalogue.maxElasticIps = 2;
    expect((await d.up({ restore: file })).error?.message).toContain("ec2 up --private --restore ");
  });
});

test("the line that resumes `up` repeats the settings, because the record may not be stored yet", async () => {
  const d = onCloud();
  d.cloud.misbehaviour.denied.add("ssm:PutParameter");
  const flags = "--instance-type t3.micro --data-gb 20 --private";
  expect((await d.type(`up ${flags}`)).stdout).toContain(`ec2 up ${flags} --region`);
});

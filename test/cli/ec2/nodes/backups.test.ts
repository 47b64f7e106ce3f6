import { expect, test, vi } from "vitest";
import { readBackupTo } from "../../../../cli/commands/ec2-flags.ts";
import { bundleOf } from "../support/deployment.ts";
import { isAllowed } from "../support/iam-evaluator.ts";
import { instanceOf, onCloud, running } from "../support/on-cloud.ts";

const requested = { backupTo: "s3://safe/raft" };
const HOUR_MS = 3_600_000;

test.each([
  ["s3://safe", "s3://safe"],
  ["s3://safe/", "s3://safe"],
  ["s3://my.safe/a/b=1/", "s3://my.safe/a/b=1"],
])("--backup-to accepts %s", (text, value) => expect(readBackupTo(text)).toBe(value));

test.each([
  ...["", "safe/raft", "s3://", "s3://Safe", "https://safe/raft"].map((text) => [text, "is not an S3 URL"]),
  ...["a b", "a*", "$(id)", "a//b", "a/../b", "a".repeat(600)].map((path) => [
    `s3://safe/${path}`,
    "invalid prefix",
  ]),
  ["s3://raft-lite-other-123456789012-us-east-1/b", "`ec2 destroy` empties"],
])("--backup-to rejects a bad URL (%#)", (text, reason) => expect(() => readBackupTo(text!)).toThrow(reason));

test("`up` takes the first backup, and the role may only upload into the cluster's folder", async () => {
  const d = onCloud();
  const { stdout } = await d.up({ requested });
  const [url = ""] = d.nodes.backups.taken;
  expect(url).toMatch(/^s3:\/\/safe\/raft\/raft-lite-[0-9a-f]{12}\/hour-/);
  expect(stdout).toContain(`Backup: ${url}\n`);
  const policy = JSON.parse(d.cloud.iam.policiesOf(instanceOf(d, "A").profile!)[0]!);
  const own = url.replace("s3://", "arn:aws:s3:::");
  const context = { "s3:ResourceAccount": d.cloud.world.account };
  const actions = ["PutObject", "AbortMultipartUpload", "GetObject", "DeleteObject"];
  expect(actions.map((action) => isAllowed(policy, `s3:${action}`, own, context))).toEqual([
    true,
    true,
    false,
    false,
  ]);
  expect(isAllowed(policy, "s3:PutObject", "arn:aws:s3:::safe/raft/raft-lite-0/x", context)).toBe(false);
  expect((await d.up()).stdout).toContain("nothing to do");
  await d.up({ requested, dryRun: true });
  expect(d.nodes.backups.taken).toHaveLength(1);
  expect((await d.destroy()).stdout).toContain("up --backup-to s3://safe/raft --region");
});

test("a running cluster gets backups after an update, and its new instances keep them", async () => {
  const d = onCloud();
  await d.up({ requested: { auth: false } });
  d.bundle = bundleOf("second");
  expect((await d.up({ requested })).error?.message).toMatch(/run `.* update.*` first/);
  expect((await d.status()).stdout).not.toContain("backup");
  await d.update();
  expect(await d.up({ requested })).toMatchObject({ code: 0 });
  await d.replace("A");
  d.cloud.world.clock.pass(60_000);
  const { backup } = JSON.parse((await d.status({ json: true })).stdout);
  expect(backup).toMatchObject({ lastGood: { url: d.nodes.backups.taken[0] }, warnings: [] });
});

test("`status` warns when the last good backup is two hours old", async () => {
  const d = onCloud();
  await d.up({ requested });
  d.cloud.world.clock.pass(2 * HOUR_MS - 60_000);
  expect((await d.status()).stdout).toMatch(/Last good backup: \d{4}-\S+Z, s3:\S+\n(?!warning)/);
  d.cloud.world.clock.pass(60_000);
  expect(await d.status()).toMatchObject({
    code: 0,
    stdout: expect.stringContaining("more than two hours old"),
  });
});

test("a failed first backup fails `up`, and backups in an earlier folder do not count", async () => {
  const d = onCloud();
  await d.up({ requested });
  d.nodes.backups.isDenied = true;
  const { error } = await d.up({ requested: { backupTo: "s3://other" } });
  expect(error?.message).toMatch(/failed: AccessDenied.*s3:PutObject on s3:\/\/other\/raft-lite-/);
  expect((await d.status()).stdout).toMatch(
    /failed at \S+: AccessDenied\nwarning: no known good backup in s3:\/\/other/,
  );
  d.nodes.backups.isDenied = false;
  expect((await d.up()).stdout).toContain("Backup: s3://other/");
  expect((await d.status()).stdout).not.toContain("warning");
});

test("with --wait 0, a new cluster's first backup is left to the next `up`", async () => {
  const d = onCloud();
  expect((await d.up({ requested, wait: 0 })).stdout).toContain("No backup was taken");
  d.cloud.world.clock.pass(120_000);
  expect((await d.up()).stdout).toContain("Backup: s3://safe/raft/");
});

test.each([false, true])(
  "--backup-to none turns backups off until they are requested again (tokens: %s)",
  async (auth) => {
    const d = onCloud();
    await d.up({ requested: { ...requested, auth } });
    const off = { requested: { backupTo: readBackupTo("none") } };
    expect((await d.up({ ...off, dryRun: true })).stdout).not.toContain("Backups are off");
    for (const run of [await d.up(off), await d.up(off)])
      expect(run).toMatchObject({ code: 0, stdout: expect.stringContaining("Backups are off") });
    expect(d.cloud.iam.policiesOf(instanceOf(d, "A").profile!).join()).not.toContain("safe");
    expect((await d.status()).stdout).not.toContain("backup");
    expect((await d.up()).stdout).toContain("nothing to do");
    const scripts = vi.spyOn(d.nodes.backups, "execute");
    await d.up({ requested });
    expect(scripts.mock.calls.filter(([, , lines]) => lines.join().includes("--schedule"))).toHaveLength(3);
    expect(d.nodes.backups.taken).toHaveLength(2);
  },
);

test("after failed first backups, the error names the last bucket that worked", async () => {
  const d = await running();
  d.nodes.backups.isDenied = true;
  expect((await d.up({ requested })).error?.message).toMatch(
    /To turn backups off, run `.*up --backup-to none.*`/,
  );
  d.nodes.backups.isDenied = false;
  await d.up();
  d.nodes.backups.isDenied = true;
  expect((await d.up({ requested })).error?.message).not.toContain("stopped");
  for (const backupTo of ["s3://saef", "s3://saef", "s3://sfae"])
    expect((await d.up({ requested: { backupTo } })).error?.message).toMatch(
      /Backups to s3:\/\/safe\/raft have stopped: run `.* up --backup-to s3:\/\/safe\/raft[ `]/,
    );
});

test.each([
  ["A", false],
  ["C", false],
  ["C", true],
] as const)(
  "a hung instance of %s holds up neither `status` nor backups (private: %s)",
  async (id, isPrivate) => {
    const d = onCloud();
    await d.up({ requested: { ...requested, private: isPrivate } });
    const { commands } = d.cloud.ssm;
    const { execute } = commands;
    d.nodes.broken.add(id);
    commands.execute = (instance, lines) =>
      instance === instanceOf(d, id) ? new Promise(() => {}) : execute(instance, lines);
    const startedAt = d.cloud.world.now;
    expect((await d.status()).stdout).toContain(`cannot read the backup state of ${id}`);
    expect(d.cloud.world.now - startedAt).toBeLessThan(30_000);
    for (const backupTo of ["s3://safe/raft", "s3://other"]) {
      const stdout = expect.stringMatching(`skipped the backups on ${id}[^]*Backup: ${backupTo}/`);
      expect(await d.up({ requested: { backupTo } })).toMatchObject({ code: 0, stdout });
    }
    const stdout = expect.stringContaining(`${id} may still try`);
    expect(await d.up({ requested: { backupTo: "none" } })).toMatchObject({ code: 0, stdout });
  },
);

test("without a quorum, a failed backup is not blamed on the bucket", async () => {
  const d = onCloud();
  await d.up({ requested });
  d.nodes.broken.add("B").add("C");
  d.nodes.backups.isDenied = true;
  const { error } = await d.up({ requested });
  expect(error?.message).toContain("quorum");
  expect(error?.message).not.toContain("bucket");
});

test("if `up` times out after a change of the bucket, it says that backups have stopped", async () => {
  const d = onCloud();
  await d.up({ requested });
  d.nodes.broken.add("C");
  const { error } = await d.up({ requested: { backupTo: "s3://other" }, clientCidr: "192.0.2.0/24" });
  expect(error?.message).toContain("Backups to s3://safe/raft have stopped");
});

test("a failed return to an earlier bucket says that backups have stopped, despite a node's old success there", async () => {
  const d = onCloud();
  const { stdout } = await d.up({ requested });
  expect(stdout).toContain("Backup: ");
  d.nodes.broken.add("A");
  d.cloud.world.clock.pass(60_000);
  await d.up({ requested: { backupTo: "s3://other" } });
  d.nodes.backups.isDenied = true;
  expect((await d.up({ requested })).error?.message).toContain("Backups to s3://other have stopped");
});

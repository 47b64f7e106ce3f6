import { expect, onTestFinished, test, vi } from "vitest";
import { ec2Command } from "../../../../cli/commands/ec2-command.ts";
import { runUnchanged } from "../support/changes.ts";
import type { Deployment } from "../support/deployment.ts";
import { bundleOf } from "../support/deployment.ts";
import { inventory } from "../support/inventory.ts";
import { launchOf, onCloud, running } from "../support/on-cloud.ts";

/** The prompts of the `ec2` commands. lab-command.test.ts has that of `ec2 lab`. */

const NO_TERMINAL = "without a terminal: pass --yes";

const withRelease = (d: Deployment) => Object.assign(d, { bundle: bundleOf("second") });

interface Prompt {
  readonly line: string;
  readonly question: RegExp;
  readonly arrange?: (d: Deployment) => unknown;
}

const PROMPTS: readonly Prompt[] = [
  { line: "up --name other --private --wait 0", question: /^Apply these \d+ steps\?$/ },
  { line: "up --nodes 5", question: /^Apply / },
  {
    line: "up --backup-to none",
    question: /^Apply /,
    arrange: (d) => d.type("up --backup-to s3://safe"),
  },
  { line: "destroy", question: /^Delete these resources\?$/ },
  { line: "destroy --delete-data", question: /^Delete these /, arrange: (d) => d.destroy() },
  { line: "update", question: /^Update 3 of 3 nodes\?$/, arrange: withRelease },
  { line: "update --rollback", question: /^Update 3 of 3 /, arrange: (d) => withRelease(d).update() },
  { line: "replace B", question: /^Replace the instance of B\?$/ },
  { line: "replace B --new-node", question: /^Replace B with D\?$/ },
  {
    line: "replace C",
    question: /^Replace C with D\?$/,
    arrange: (d) => d.cloud.ec2.volumes.all.delete(launchOf(d, "C").volumeId),
  },
  { line: "replace B --keep-id", question: /^Discard the data of B/, arrange: (d) => d.nodes.wipe("B") },
];

test.for(PROMPTS)(
  "`ec2 $line` changes nothing without a yes, and only --yes skips its question",
  { tags: "long" },
  async ({ line, question, arrange }) => {
    const d = await running();
    await arrange?.(d);
    d.questions.length = 0;
    d.answer = false;
    const lines = [line, `${line} --json`, ...(line.startsWith("replace") ? [`${line} --force`] : [])];
    for (const declined of lines) {
      const { code, stdout, stderr } = await runUnchanged(d, declined);
      expect([code, stdout + stderr]).toEqual([1, expect.stringContaining("Nothing was changed.")]);
      expect(d.questions.splice(0)).toEqual([expect.stringMatching(question)]);
    }
    d.answer = "no terminal";
    expect((await runUnchanged(d, line)).error?.message).toContain(NO_TERMINAL);
    expect(await d.type(`${line} --yes`)).toMatchObject({ code: 0, error: null });
  },
);

test("`ec2 up --dry-run` neither asks nor changes anything, even with --yes", { tags: "long" }, async () => {
  const d = await running();
  d.answer = "no terminal";
  await d.type("up --backup-to s3://safe --yes");
  const changes = ["--nodes 5", "--client-cidr 10.0.0.0/8", "--backup-to none", "--backup-to s3://other"];
  for (const flags of [...changes, "--backup-to s3://safe", "--name other --private"])
    for (const yes of ["", " --yes"])
      expect(await runUnchanged(d, `up --dry-run ${flags}${yes}`)).toMatchObject({ code: 0 });
  await d.type("up --backup-to none --yes");
  expect(await runUnchanged(d, "up --dry-run --backup-to none")).toMatchObject({ code: 0 });
});

test("`ec2 update --dry-run` neither asks nor changes anything, even with --yes", async () => {
  const d = await running();
  d.answer = "no terminal";
  d.bundle = bundleOf("second");
  for (const yes of ["", " --yes"])
    expect(await runUnchanged(d, `update --dry-run${yes}`)).toMatchObject({ code: 0 });
});

test.each(["destroy", "replace B", "authorize", "stop B", "lab", "token"])(
  "`ec2 %s` rejects --dry-run, which it does not have, before any request",
  async (line) => {
    const d = onCloud();
    expect((await d.type(`${line} --dry-run`)).stderr).toContain("unknown option '--dry-run'");
    expect(d.cloud.calls).toEqual([]);
  },
);

test.each([
  "destroy other",
  "update other",
  "replace B other",
  "authorize 10.0.0.0/8",
  "stop B C",
  "stop",
  "replace",
])("`ec2 %s` does not guess what is meant", async (line) => {
  const d = onCloud();
  expect((await d.type(line)).stderr).toMatch(/too many arguments|missing required argument/);
  expect(d.cloud.calls).toEqual([]);
});

test.skipIf(process.stdin.isTTY)(
  "with its own tools, `ec2 destroy` deletes no data without a terminal",
  async () => {
    const { cloud } = onCloud();
    const Tags = [{ Key: "raft-cluster", Value: "raft-lite" }];
    await cloud.handle("ec2", "CreateVolume", {
      AvailabilityZone: "us-east-1a",
      Size: 8,
      VolumeType: "gp3",
      TagSpecifications: [{ ResourceType: "volume", Tags }],
    });
    cloud.world.clock.pass(60_000);
    vi.stubEnv("AWS_ACCESS_KEY_ID", "x");
    vi.stubEnv("AWS_SECRET_ACCESS_KEY", "x");
    vi.stubEnv("AWS_EC2_METADATA_DISABLED", "true");
    vi.stubEnv("AWS_REGION", "eu-west-1");
    const written = vi.spyOn(process.stdout, "write").mockReturnValue(true);
    // The command's signal handlers and exit code must not outlive the test.
    const listening = vi.spyOn(process, "on").mockReturnThis();
    const { exitCode } = process;
    onTestFinished(() => {
      written.mockRestore();
      listening.mockRestore();
      process.exitCode = exitCode;
    });
    const destroy = (...flags: string[]) =>
      ec2Command().parseAsync(["destroy", "--region", "us-east-1", ...flags], { from: "user" });
    await destroy();
    await expect(destroy("--delete-data")).rejects.toThrow(NO_TERMINAL);
    expect(written.mock.calls.join()).toContain("Resources of cluster raft-lite in us-east-1");
    expect(inventory(cloud)).toMatchObject([{ kind: "volume", state: "available" }]);
  },
);

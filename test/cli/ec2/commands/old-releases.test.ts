import { describe, expect, test } from "vitest";
import { runUnchanged } from "../support/changes.ts";
import type { Deployment } from "../support/deployment.ts";
import { bundleOf } from "../support/deployment.ts";
import { instanceOf, onCloud } from "../support/on-cloud.ts";

/** Updates of a cluster whose release cannot run beside this one. */

async function runningRelease(version = "0.12.0"): Promise<Deployment> {
  const d = onCloud();
  d.bundle = bundleOf("old", version);
  await d.up();
  d.bundle = bundleOf("new");
  d.questions.length = 0;
  return d;
}

/** Runs `line`, and lets it fail after it has installed `count` nodes. */
async function interrupt(d: Deployment, line: string, count: number): Promise<Error | null> {
  const limit = d.nodes.installs.length + count;
  const { rules } = d.cloud.misbehaviour;
  rules.add(({ operation }) =>
    operation === "SendCommand" && d.nodes.installs.length >= limit ? "denied" : null,
  );
  const { error } = await d.type(line);
  rules.clear();
  expect(error).toMatchObject({ code: "update-stopped" });
  return error;
}

async function expectAllRun(d: Deployment, version: string): Promise<void> {
  const { quorum, nodes } = JSON.parse((await d.status({ json: true })).stdout);
  const node = { version: expect.stringContaining(version), lag: 0 };
  expect({ quorum, nodes }).toMatchObject({ quorum: true, nodes: [node, node, node] });
}

describe("`ec2 update` from a release before 0.13", () => {
  test.each([
    ["0.2.0", /^Restart 3 of 3/],
    ["0.12.0", /^Restart 3 of 3/],
    ["0.13.0", /^Update 3 of 3/],
  ])("from %s, it asks once: %s", async (version, question) => {
    const d = await runningRelease(version);
    expect((await d.update()).error).toBeNull();
    expect(d.questions).toEqual([expect.stringMatching(question)]);
    expect(d.nodes.installs).toEqual(["B", "C", "A"]);
    await expectAllRun(d, d.bundle.version);
  });

  test("it changes nothing with --dry-run, or without a confirmation", async () => {
    const d = await runningRelease();
    const { code, stdout } = await runUnchanged(d, "update --dry-run");
    expect([code, stdout, d.questions]).toEqual([0, expect.stringContaining("all nodes restart"), []]);
    d.answer = false;
    expect((await runUnchanged(d, "update")).code).toBe(1);
  });

  test.each([1, 2])("after %i nodes, other commands name `update`, which resumes", async (count) => {
    const d = await runningRelease();
    await interrupt(d, "update", count);
    const step = /run `.* ec2 update --region \S+` first/;
    for (const line of ["up", "up --nodes 5", "start", "replace B", "replace A --keep-id --force"])
      expect((await runUnchanged(d, line)).error?.message, line).toMatch(step);
    expect((await d.status()).stdout).toMatch(step);
    expect((await d.update()).error).toBeNull();
    expect(d.nodes.installs).toHaveLength(3);
    await expectAllRun(d, d.bundle.version);
  });

  test("it finishes although the record no longer names the last node's release", async () => {
    const d = await runningRelease();
    await interrupt(d, "update", 2);
    d.bundle = bundleOf("newer");
    await interrupt(d, "update", 0);
    expect((await d.update()).error).toBeNull();
    await expectAllRun(d, d.bundle.version);
  });

  test("a rollback restarts all nodes too, and is resumed as a rollback", async () => {
    const d = await runningRelease();
    await d.update();
    expect((await interrupt(d, "update --rollback", 1))?.message).toMatch(
      /update --rollback --region \S+ to resume$/,
    );
    expect((await runUnchanged(d, "up")).error?.message).toContain("ec2 update --rollback");
    expect((await d.update({ rollback: true })).error).toBeNull();
    await expectAllRun(d, "0.12.0");
  });

  test("`update` and `up` do not wait for each other if an instance is stopped", async () => {
    const d = await runningRelease();
    await interrupt(d, "update", 1);
    instanceOf(d, "C").state = "stopped";
    expect((await d.update()).error?.message).toMatch(/^C has no running instance/);
    expect((await d.up()).error).toMatchObject({ code: "mixed-releases" });
    expect((await d.update()).error?.message).toContain("C is still starting");
    d.comeBack();
    expect((await d.update()).error).toBeNull();
    await expectAllRun(d, d.bundle.version);
  });

  test("until then, `replace --keep-id` discards no data, because the old release may not take the id back", async () => {
    const { error } = await runUnchanged(await runningRelease(), "replace B --keep-id --force");
    expect(error?.message).toMatch(
      /runs 0\.12\.0: run `.* ec2 update .*` first, or `.* replace B --new-node/,
    );
  });

  test("until then, `replace` and `up` keep the cluster on its own release", async () => {
    const d = await runningRelease();
    expect([(await d.replace("B")).code, (await d.up()).code]).toEqual([0, 0]);
    await expectAllRun(d, "0.12.0");
  });
});

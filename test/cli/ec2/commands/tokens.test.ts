import { mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { expect, onTestFinished, test } from "vitest";
import { IS_WINDOWS } from "../../../support/machine.ts";
import type { Deployment, Run } from "../support/deployment.ts";
import { bundleOf } from "../support/deployment.ts";
import { instanceOf, onCloud } from "../support/on-cloud.ts";

const TOKENS = "/raft-lite/raft-lite/tokens";
const RECORD = "/raft-lite/raft-lite/cluster";
const SECRET = "0123456789abcdef0123456789abcdef";

const stored = (d: Deployment, name = TOKENS) => d.cloud.ssm.parameters.get(name)?.value;
const printed = async (d: Deployment) => (await d.ec2("token")).stdout.trim();

async function withTokens(isPrivate = false): Promise<Deployment> {
  const d = onCloud();
  expect(await d.up({ requested: { private: isPrivate } })).toMatchObject({ code: 0 });
  return d;
}

function set(d: Deployment, list: string): Promise<Run> {
  const directory = mkdtempSync(join(tmpdir(), "raft-lite-tokens-"));
  onTestFinished(() => rmSync(directory, { recursive: true }));
  writeFileSync(join(directory, "list"), list);
  return d.ec2("token", "--set", join(directory, "list"));
}

test.each([false, true])(
  "the commands use the generated token, and never expose it (private: %s)",
  async (isPrivate) => {
    const d = await withTokens(isPrivate);
    const admin = await printed(d);
    expect(d.cloud.ssm.parameters.get(TOKENS)).toMatchObject({
      type: "SecureString",
      value: `admin ${admin} all`,
    });
    expect(admin).toMatch(/^[0-9a-f]{64}$/);
    const runs = [
      await d.status({ json: true }),
      await d.replace("B", { newNode: true }),
      await d.command("GET x"),
    ];
    expect(runs.map(({ code }) => code)).toEqual([0, 0, 0]);
    expect(d.sentTokens).toEqual([admin]);
    const { userData } = instanceOf(d, "D");
    expect(userData).toContain("RAFT_TOKEN_FILE=/run/raft-lite/tokens");
    const commands = d.cloud.calls.filter(({ operation }) => operation === "SendCommand");
    expect(JSON.stringify([runs, commands, userData])).not.toContain(admin);
  },
);

test("a cluster with --no-auth stays without tokens, and --auth explains how to add them", async () => {
  const d = onCloud();
  await d.up({ requested: { auth: false } });
  d.bundle = bundleOf("second");
  for (const line of ["up", "update", "replace A", "up --nodes 5"])
    expect((await d.type(line)).error).toBeNull();
  const record = stored(d, RECORD);
  expect(record).toContain('"format":1');
  expect(d.cloud.iam.policiesOf(instanceOf(d, "A").profile!).join()).not.toMatch(/tokens|PutObject/);
  for (const { error } of [await d.up({ requested: { auth: true } }), await d.ec2("token")])
    expect(error?.message).toMatch(/destroy.*keeps the data volumes, .* without --no-auth/);
  expect([stored(d), stored(d, RECORD)]).toEqual([undefined, record]);
  expect((await d.destroy()).stdout).toContain(" --no-auth ");
  expect(await d.up()).toMatchObject({ code: 0 });
  expect(stored(d)).toMatch(/^admin /);
});

test("--auth on a cluster without instances deploys the local release, and allows no rollback", async () => {
  const d = onCloud();
  d.cloud.misbehaviour.denied.add("iam:CreateInstanceProfile");
  expect((await d.up({ requested: { auth: false } })).stdout).toContain("up --no-auth");
  expect(stored(d, RECORD)).toContain(d.bundle.version);
  d.cloud.misbehaviour.denied.clear();
  d.bundle = bundleOf("second");
  expect(await d.up({ requested: { auth: true } })).toMatchObject({ code: 0 });
  expect(JSON.parse(stored(d, RECORD)!)).toMatchObject({
    bundle: { version: d.bundle.version },
    previousBundle: null,
  });
});

test("`token --set` reaches the nodes, and `token` prints the first token with all permissions", async () => {
  const d = await withTokens();
  expect(await set(d, `shop ${SECRET}1 write:shop/\nops ${SECRET}2 all\nci ${SECRET}3 all\n`)).toMatchObject({
    code: 0,
  });
  expect(await printed(d)).toBe(`${SECRET}2`);
  expect(await d.status()).toMatchObject({ code: 0 });
});

test.each([
  ["", "is empty"],
  ["ops short all", "line 1 of the token list"],
  [`shop ${SECRET} write:shop/`, 'needs a token with the "all" permission'],
  [`ops ${SECRET} all # ${"é".repeat(2048)}`, "is limited to 4096"],
  [`ops {{${SECRET}}} all`, "SSM does not allow"],
  ["short", "can replace a list of tokens"],
])("an unusable list changes nothing (%#)", async (list, reason) => {
  const d = await withTokens();
  const before = stored(d);
  const { error } = await set(d, list);
  expect(error?.message).toContain(reason);
  expect(error?.message).not.toContain(SECRET);
  expect(stored(d)).toBe(before);
});

test("`token --set` names the nodes that did not fetch the list, and can be repeated", async () => {
  const d = await withTokens();
  const { commands } = d.cloud.ssm;
  const { execute } = commands;
  const { id } = instanceOf(d, "B");
  commands.execute = (instance, lines) =>
    instance.id === id ? { exitCode: 1, stdout: "", stderr: "" } : execute(instance, lines);
  expect((await set(d, `ops ${SECRET} all`)).error?.message).toContain("but B did not fetch it");
  expect((await d.status()).stdout).toMatch(/B: .*does not accept the stored tokens/);
  commands.execute = execute;
  expect(await set(d, `ops ${SECRET} all`)).toMatchObject({ code: 0 });
  expect((await d.status()).stdout).not.toContain("does not accept");
});

test("a list that was deleted or damaged by hand can be repaired", async () => {
  const d = await withTokens();
  d.cloud.ssm.parameters.delete(TOKENS);
  expect(await d.up()).toMatchObject({ code: 0 });
  d.cloud.ssm.parameters.get(TOKENS)!.value = "two words";
  expect((await d.ec2("token")).error?.message).toContain("token --set FILE");
  expect(await set(d, `ops ${SECRET} all`)).toMatchObject({ code: 0 });
});

test("the tokens are kept as long as the volumes, and turn --auth on", async () => {
  const d = await withTokens();
  const admin = await printed(d);
  const { stdout } = await d.destroy();
  expect(stdout).toContain("up --region");
  expect(stdout).toContain("except the data volumes and the tokens");
  expect(await d.up()).toMatchObject({ code: 0 });
  expect(await printed(d)).toBe(admin);
  await d.destroy();
  expect(await d.destroy({ deleteData: true })).toMatchObject({ code: 0 });
  expect(stored(d)).toBeUndefined();
});

test("--no-auth opens neither a cluster with tokens nor the volumes that it has left", async () => {
  const d = await withTokens();
  expect((await d.type("up --no-auth")).error?.message).toContain("has tokens");
  await d.destroy();
  expect((await d.type("up --no-auth")).error?.message).toContain("has tokens");
  expect(stored(d, RECORD)).toBeUndefined();
});

test.each([true, false])(
  "instances that have lost their record keep their setting (tokens: %s)",
  async (auth) => {
    const d = onCloud();
    await d.up({ requested: { auth } });
    d.cloud.ssm.parameters.delete(RECORD);
    expect((await d.up()).error).toBeNull();
    expect(stored(d, RECORD)!.includes("hasTokens")).toBe(auth);
  },
);

test.skipIf(IS_WINDOWS)("`up` prints a curl command that sends the token", async () => {
  const { stdout } = await onCloud().up();
  expect(stdout).toMatch(
    / ec2 token .*> token\ncurl -X POST .* -H "Authorization: Bearer \$\(cat token\)"\n/,
  );
});

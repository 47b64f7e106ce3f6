import { copyFileSync, readdirSync, readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { afterAll, beforeAll, describe, expect, test } from "vitest";
import { CHECKOUT, Sandbox } from "../../support/process/sandbox.ts";
import { whyNoHosts } from "./support/allowed.ts";
import { OPERATOR, Region } from "./support/region.ts";

/** An operator's cluster with tokens and backups, from its creation to the restore of its data into a new cluster. */

const LONG_MS = 240_000;
const UP = `ec2 up --yes --client-cidr ${OPERATOR} --auth --backup-to s3://safe/raft`;
const NEW_TOKEN = "a-new-token-0123456789abcdef0123456789";
const DATA = { "app/a": "1", "app/b": "two words", "other/c": "ü" };

describe.skipIf(whyNoHosts() !== null)("tokens and backups on EC2", { timeout: LONG_MS }, () => {
  let sandbox: Sandbox;
  let region: Region;
  /** The URL of node A. */
  let url: string;
  let firstToken: string;
  let folder: string;
  let lastGood: { time: string; url: string };
  let exported: string;

  beforeAll(async () => {
    sandbox = new Sandbox();
    region = await Region.open(sandbox);
  });
  afterAll(() => sandbox?.dispose());

  const file = (name: string) => join(sandbox.directory, name);
  const inS3 = (object: string) => join(region.files.directory, "s3", object.replace("s3://", ""));
  const stored = () => readdirSync(inS3(folder)).map((name) => readFileSync(inS3(`${folder}/${name}`)));
  async function cli(line: string, code = 0): Promise<{ stdout: string; stderr: string }> {
    const running = region.cli(...line.split(" "));
    expect((await running.ended(LONG_MS)).code, running.transcript()).toBe(code);
    return running;
  }
  const json = async (line: string) => JSON.parse((await cli(`${line} --json`)).stdout);
  const kv = (line: string) =>
    cli(`kv ${line} --url ${url} --ca ${file("ca")} --token-file ${file("token")}`);
  const statusOf = (target: string, token: string | null, ...more: string[]) =>
    region.operator.run(
      "curl",
      ...[
        "-s",
        "--noproxy",
        "*",
        "-o",
        "/dev/null",
        "-w",
        "%{http_code}",
        "--cacert",
        file("ca"),
        target,
        ...more,
      ],
      ...(token === null ? [] : ["-H", `Authorization: Bearer ${token}`]),
    );
  async function up(): Promise<string> {
    const { nodes, backup } = await json(UP);
    url = nodes[0].url;
    for (const name of ["ca", "token"]) writeFileSync(file(name), (await cli(`ec2 ${name}`)).stdout);
    return backup;
  }

  test("up takes the first backup, and the nodes require the token", async () => {
    const backup = await up();
    expect(backup).toMatch(/^s3:\/\/safe\/raft\/raft-lite-[0-9a-f]{12}\/hour-\d\d\.backup\.gz$/);
    folder = backup.replace(/\/[^/]+$/, "");
    expect(readdirSync(inS3(folder)).join()).toMatch(/^day-\d\d\.backup\.gz,.*hour-\d\d\.backup\.gz$/);
    firstToken = readFileSync(file("token"), "utf8").trim();
    expect(await statusOf(`${url}/v1/kv/app/a`, null)).toBe("401");
    for (const [key, value] of Object.entries(DATA))
      expect(await statusOf(`${url}/v1/kv/${key}`, firstToken, "-X", "PUT", "-d", value)).toBe("200");
    exported = (await kv("export ")).stdout;
    expect(JSON.parse(exported)).toHaveLength(3);
  });

  test("the timer's service takes a backup, and a replaced instance has the timer and the tokens", async () => {
    await (await region.hostOf("A")).outputOf("systemctl", "start", "raft-lite-backup.service");
    await cli("ec2 replace A --yes");
    const host = await region.hostOf("A");
    expect(await statusOf(`${url}/v1/kv/app/a`, null)).toBe("401");
    const { backup } = await json("ec2 status");
    expect(backup).toMatchObject({ folder, warnings: [] });
    lastGood = backup.lastGood;
    expect(await host.outputOf("systemctl", "is-active", "raft-lite-backup.timer")).toBe("active\n");
  });

  test("a denied upload leaves the previous backup whole, and status reports it", async () => {
    const before = stored();
    region.files.deny("s3");
    expect((await cli(UP, 1)).stderr).toMatch(/the backup on \w failed: .*AccessDenied/);
    const { stdout } = await cli("ec2 status");
    region.files.allow("s3");
    expect(stored()).toEqual(before);
    expect(stdout).toMatch(/Last good backup: \d{4}-.*\nwarning: the backup on \w failed at .*AccessDenied/);
  });

  test("token --set replaces the tokens on every node, and no token leaves SSM", async () => {
    writeFileSync(file("list"), `# operators\nroot ${NEW_TOKEN} all\n`);
    await cli(`ec2 token --set ${file("list")}`);
    const nodes: { url: string }[] = (await json("ec2 status")).nodes;
    for (const node of nodes) {
      expect(await statusOf(`${node.url}/v1/kv/app/a`, firstToken)).toBe("401");
      expect(await statusOf(`${node.url}/v1/kv/app/a`, NEW_TOKEN)).toBe("200");
    }
    const visible = [...region.scripts, ...region.files.calls, region.instanceOf("A").userData].join();
    for (const token of [firstToken, NEW_TOKEN]) expect(visible).not.toContain(token);
  });

  test("a node does not start under a release that does not fetch the tokens", async () => {
    const host = await region.hostOf("C");
    await host.outputOf("systemctl", "stop", "raft-lite");
    await host.outputOf("sed", "-i", "/ tokens$/d", "/opt/raft-lite/current/fetch-secret");
    await host.outputOf("rm", "/run/raft-lite/tokens");
    await host.outputOf("systemctl", "start", "raft-lite");
    const journal = () => host.outputOf("journalctl", "--unit", "raft-lite", "--output", "cat");
    await expect
      .poll(journal, { timeout: 30_000, interval: 500 })
      .toContain("cannot read /run/raft-lite/tokens");
  });

  test("the manual's restore brings every key into a new cluster, with five Elastic IPs, and keeps the old volumes", async () => {
    region.model.ec2.catalogue.maxElasticIps = 5;
    const before = stored();
    const volumes = () =>
      [...region.model.ec2.volumes.all.values()].filter(({ state }) => state === "available");
    copyFileSync(inS3(lastGood.url), file("backup.gz"));
    const block = readFileSync(join(CHECKOUT, "docs/operating/ec2.md"), "utf8")
      .split("### Restore")[1]!
      .split("```")[1]!;
    let backup = "";
    for (const [, words, target] of block.matchAll(/^raft-lite (.*?)(?: > (\S+))?(?: +#.*)?$/gm)) {
      const line = words!
        .replace("backup.gz", file)
        .replace("BUCKET/PREFIX", "safe/raft")
        .replace("ec2 destroy", "$& --yes")
        .replace("ec2 up", `$& --yes --json --client-cidr ${OPERATOR}`);
      const output = (await cli(line)).stdout;
      if (target) writeFileSync(file(target), output);
      if (line.startsWith("ec2 up"))
        ({
          backup,
          nodes: [{ url }],
        } = JSON.parse(output));
    }
    copyFileSync(file("ca.pem"), file("ca"));
    expect((await kv("export ")).stdout).toBe(exported);
    expect((await cli(`kv export --from ${inS3(backup)}`)).stdout).toBe(exported);
    expect(volumes()).toHaveLength(3);

    await cli("ec2 destroy --delete-data --yes");
    expect([...region.model.ssm.parameters.keys()].filter((name) => !name.includes("/new/"))).toEqual([]);
    expect(stored()).toEqual(before);
  });

  test("up stops and schedules the backups of a running cluster", async () => {
    const host = await region.hostOf("B");
    expect((await cli("ec2 up --name new --yes --backup-to none")).stdout).not.toContain("warning");
    await expect(host.outputOf("systemctl", "is-active", "raft-lite-backup.timer")).rejects.toThrow();
    expect(() => host.read("/etc/raft-lite/backup-to")).toThrow();
    const { backup } = await json(`ec2 up --name new --yes --client-cidr ${OPERATOR} --backup-to s3://other`);
    expect(backup).toContain(`${host.read("/etc/raft-lite/backup-to").trim()}/hour-`);
    expect(backup).toMatch(/^s3:\/\/other\/new-/);
    expect(await host.outputOf("systemctl", "is-active", "raft-lite-backup.timer")).toBe("active\n");
  });

  test("status authenticates on the instances if their addresses are private", async () => {
    const record = region.model.ssm.parameters.get("/raft-lite/new/cluster")!;
    record.value = record.value.replace('"isPrivate":false', '"isPrivate":true');
    await region.operator.run("ip", "route", "add", "unreachable", "172.31.0.0/16");
    expect(await json("ec2 status --name new")).toMatchObject({ quorum: true });
    expect(region.scripts.join()).toContain("curl --header @-");
  });
});

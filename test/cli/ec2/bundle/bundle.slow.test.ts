import { execFileSync, spawnSync } from "node:child_process";
import { createHash } from "node:crypto";
import { mkdirSync, mkdtempSync, readdirSync, readFileSync, rmSync, statSync, writeFileSync } from "node:fs";
import { isBuiltin } from "node:module";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { afterAll, beforeAll, describe, expect, test as plainTest } from "vitest";
import { loadBundle } from "../../../../cli/ec2/bundle/load-bundle.ts";
import { OLDEST_NODE } from "../../../../ec2-node/node-version.ts";
import { importsOf } from "../../../../scripts/imports.ts";
import { call, post } from "../../../support/process/http.ts";
import { CHECKOUT, NODE, test } from "../../../support/process/sandbox-test.ts";
import { expectedTags, recordTags } from "../../../support/process/v8-tags.ts";
import { NODE_20, NODE_24, stockNode } from "../../../support/stock-node.ts";

const directory = mkdtempSync(join(tmpdir(), "raft-lite-bundle-test-"));
afterAll(() => rmSync(directory, { recursive: true }));

const { version } = JSON.parse(readFileSync(join(CHECKOUT, "package.json"), "utf8")) as { version: string };
const release = join(directory, "release");
let listing: readonly string[];

beforeAll(async () => {
  const archive = join(directory, "bundle.tar.gz");
  writeFileSync(archive, (await loadBundle()).bytes);
  mkdirSync(release);
  execFileSync("tar", ["-xzf", archive, "-C", release, "--no-same-owner"]);
  listing = execFileSync("tar", ["-tvzf", archive, "--numeric-owner", "--utc"], { encoding: "utf8" })
    .trim()
    .split("\n");
});

describe("the EC2 bundle's archive", () => {
  plainTest("the EC2 bundle reports its SHA-256 and version, and stays within its size limit", async () => {
    const { bytes, sha256, version: said } = await loadBundle();
    expect(sha256).toBe(createHash("sha256").update(bytes).digest("hex"));
    expect(said).toBe(version);
    expect(bytes.length).toBeLessThan(605_000);
    // The gzip header records neither the build time nor the operating system (RFC 1952, 2.3.1).
    expect([...bytes.subarray(4, 8), bytes[9]]).toEqual([0, 0, 0, 0, 255]);
  });

  plainTest("the EC2 bundle is identical for any user, directory and time of the build", async () => {
    const program = `
      process.umask(0o077);
      const { loadBundle } = await import(${JSON.stringify(join(CHECKOUT, "cli/ec2/bundle/load-bundle.ts"))});
      console.log((await loadBundle()).sha256);`;
    const env = { ...process.env, TZ: "Asia/Tokyo", LC_ALL: "C", TMPDIR: directory };
    const args = ["--input-type=module", "-e", program];
    const { stdout } = spawnSync(NODE, args, { cwd: directory, env, encoding: "utf8" });
    expect(stdout.trim()).toBe((await loadBundle()).sha256);
  });

  plainTest(
    "the EC2 bundle has the files that an instance needs, and no trace of the user who built it",
    () => {
      const entries = listing.map((line) => line.split(/\s+/));
      expect(entries.map(([mode, owner, , date, , name]) => [mode, owner, date, name])).toEqual([
        ["-rw-r--r--", "0/0", "2000-01-01", "LICENSE"],
        ["-rw-r--r--", "0/0", "2000-01-01", "THIRD-PARTY-LICENSES"],
        ["-rwxr-xr-x", "0/0", "2000-01-01", "backup"],
        ["-rwxr-xr-x", "0/0", "2000-01-01", "fetch"],
        ["-rwxr-xr-x", "0/0", "2000-01-01", "fetch-secret"],
        ["-rwxr-xr-x", "0/0", "2000-01-01", "install.sh"],
        ["-rw-r--r--", "0/0", "2000-01-01", "main.mjs"],
        ["-rwxr-xr-x", "0/0", "2000-01-01", "raft-lite"],
        ["-rw-r--r--", "0/0", "2000-01-01", "raft-lite-backup.service"],
        ["-rw-r--r--", "0/0", "2000-01-01", "raft-lite-backup.timer"],
        ["-rw-r--r--", "0/0", "2000-01-01", "raft-lite.mjs"],
        ["-rw-r--r--", "0/0", "2000-01-01", "raft-lite.service"],
      ]);
      for (const name of readdirSync(release)) {
        expect([name, readFileSync(join(release, name), "utf8").includes(CHECKOUT)]).toEqual([name, false]);
      }
    },
  );

  plainTest("the bundled executable imports only Node's built-in modules", () => {
    const file = join(release, "main.mjs");
    const source = readFileSync(file, "utf8");
    const specifiers = importsOf(file, source).map(({ specifier }) => specifier);
    expect(specifiers.filter((name) => !isBuiltin(name ?? ""))).toEqual([]);
    expect(source).not.toMatch(/@aws-sdk|@smithy/);
  });

  plainTest("the EC2 bundle includes the licence of every bundled package", () => {
    const licences = readFileSync(join(release, "THIRD-PARTY-LICENSES"), "utf8");
    expect(licences.match(/^[@\w./-]+ \d+\.\d+\.\d+$/gm)).toEqual(
      ["commander", "itty-router", "leven", "srvx"].map((name) => {
        const file = join(CHECKOUT, "node_modules", name, "package.json");
        return `${name} ${(JSON.parse(readFileSync(file, "utf8")) as { version: string }).version}`;
      }),
    );
    expect(licences.match(/Permission is hereby granted/g)).toHaveLength(4);
  });
});

describe("the EC2 bundle's executable", () => {
  const program = join(release, "raft-lite");
  const env = { ...process.env, NODE };

  plainTest("the bundled executable prints its version and its commands", () => {
    const run = (...args: string[]) => spawnSync(program, args, { cwd: directory, env, encoding: "utf8" });
    expect(run("--version")).toMatchObject({ status: 0, stdout: `${version}\n`, stderr: "" });
    for (const command of ["node", "status", "command", "backup", "restore", "verify"])
      expect(run(command, "--help").status).toBe(0);
    for (const command of ["start", "ec2"]) {
      expect(run(command)).toMatchObject({
        status: 2,
        stderr: expect.stringContaining(`unknown command '${command}'`),
      });
    }
  });

  plainTest.for([NODE_20, NODE_24])("the bundled executable refuses Node %s in one line", (old) => {
    const NODE = join(stockNode(old), "bin/node");
    expect(spawnSync(program, ["--version"], { env: { ...env, NODE }, encoding: "utf8" })).toMatchObject({
      status: 1,
      stdout: "",
      stderr: `raft-lite needs Node ${OLDEST_NODE} or newer (found v${old})\n`,
    });
  });

  test("the bundled executable keeps Node's code cache and uses the same flags as the npm package", async ({
    sandbox,
  }) => {
    const tags = recordTags(sandbox.directory);
    const args = ["node", "--id", "A", "--host", "127.0.0.1", "--port", "0"];
    const running = sandbox.run("A", program, args, { env: { ...tags.env, NODE } });
    await running.line(/Became Leader/);
    running.signal("SIGTERM");
    await running.ended();
    expect(tags.read()).toEqual([expectedTags()]);
  });

  test("the bundled executable runs a complete node that serves writes and reads", async ({ sandbox }) => {
    const ports = await sandbox.ports(2);
    const args = ["node", "--id", "A", "--port", String(ports[0]), "--client-port", String(ports[1])];
    const running = sandbox.run("A", program, [...args, "--data-dir", sandbox.folder("A")], { env });
    await running.line(/Started on port/);
    const clients = `http://127.0.0.1:${ports[1]}`;
    expect((await post(`${clients}/command?timeout=30s`, { cmd: "SET x=5" })).status).toBe(200);
    expect((await call(`${clients}/v1/kv/x?raw`)).text).toBe("5");
    const table = spawnSync(program, ["status", clients], { env, encoding: "utf8" });
    expect(table).toMatchObject({ status: 0, stdout: expect.stringMatching(/^A +Leader/m), stderr: "" });
    running.signal("SIGTERM");
    expect(await running.ended()).toEqual({ code: 0, signal: null });
    // The signal reached the node directly, without a wrapper process in between.
    expect(running.stderr).toBe("");
    const verdict = spawnSync(program, ["verify", sandbox.folder("A")], { env, encoding: "utf8" });
    expect([verdict.status, verdict.stderr]).toEqual([0, ""]);
    expect(statSync(join(sandbox.folder("A"), "raft.sqlite")).size).toBeGreaterThan(0);
  });
});

import { readdirSync, readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { pathToFileURL } from "node:url";
import { expect } from "vitest";
import type { Sandbox } from "../../support/process/sandbox-test.ts";
import { test } from "../../support/process/sandbox-test.ts";
import { CREDENTIAL_SOURCES, signIn } from "./aws-sign-in.ts";
import { QUICK_USES, runUse } from "./command-uses.ts";
import type { InstalledCommand } from "./installed-command.ts";

/** The tests of the bundled command line that need no other program, and little time. */

type Open = (sandbox: Sandbox) => InstalledCommand;

export function testQuickUses(open: Open): void {
  test.for(QUICK_USES)("with the installed CLI, $name", (use, { sandbox }) => runUse(use, open(sandbox)));
}

/** `sources`: keys of CREDENTIAL_SOURCES. */
export function testCredentials(open: Open, sources = Object.keys(CREDENTIAL_SOURCES)): void {
  test.for(sources)("`ec2` takes credentials from: %s", async (name, { sandbox }) => {
    const { env, callers } = await signIn(sandbox, CREDENTIAL_SOURCES[name]!);
    const said = await open(sandbox).run(["ec2", "status"], env, 1);
    expect(callers, said).toEqual([name]);
    expect(said).toMatch(/^raft-lite: not permitted: (ec2|iam|s3|ssm):[A-Za-z]+[: ]/m);
  });
}

/** A hook that writes a process's loaded modules at exit, to a file named after its command. */
const NOTE_MODULES = `
  import { writeFileSync } from "node:fs";
  import { registerHooks } from "node:module";
  const files = [];
  registerHooks({ load: (url, context, next) => (url.startsWith("file:") && files.push(url), next(url, context)) });
  process.on("exit", () =>
    writeFileSync("loaded " + process.argv[2], JSON.stringify({ files, ofNode: process.moduleLoadList })));`;

/** Needs a Node with `registerHooks`. */
export function testLoading(open: Open): void {
  test("an installed CLI command loads only the modules that it needs", async ({ sandbox }) => {
    const raftLite = open(sandbox);
    const hook = join(sandbox.directory, "note-modules.mjs");
    writeFileSync(hook, NOTE_MODULES);
    const env = { NODE_OPTIONS: `--import=${pathToFileURL(hook)}` };
    const [port] = await sandbox.ports(1);
    const cluster = raftLite.start(["start", "--nodes", "1", "--port", String(port)], env);
    await cluster.line(/Became Leader/);
    await raftLite.run(["status", `127.0.0.1:${port}`], env);
    cluster.signal("SIGTERM");
    await Promise.all([cluster.ended(), raftLite.run(["--help"], env)]);
    await raftLite.run(
      ["ec2", "status"],
      { ...env, ...(await signIn(sandbox, CREDENTIAL_SOURCES.environment!)).env },
      1,
    );

    const loadedBy = (command: string) => {
      const noted = readFileSync(join(sandbox.directory, `loaded ${command}`), "utf8");
      const { files, ofNode } = JSON.parse(noted) as { files: string[]; ofNode: string[] };
      const code = files.map((url) => readFileSync(new URL(url), "utf8")).join("");
      const parts = {
        sdk: code.includes("@smithy/"),
        x509:
          code.includes("class X509CertificateGenerator") ||
          code.includes("X509CertificateGenerator = class"),
        node: code.includes("ProposalBatcher"),
        page: code.includes("<title>Raft Lite</title>"),
        fetch: ofNode.some((name) => name.includes("undici")),
      };
      expect(files.length).toBeLessThan(100);
      return Object.entries(parts).flatMap(([name, isLoaded]) => (isLoaded ? [name] : []));
    };
    expect(["start", "status", "--help"].map(loadedBy)).toEqual([[], [], []]);
    // srvx derives its classes from those of fetch.
    expect(loadedBy("node")).toEqual(["node", "fetch"]);
    expect(loadedBy("ec2")).toEqual(["sdk", "fetch"]);
  });

  test("a killed node leaves its compile cache on disk for the next start", async ({ sandbox }) => {
    const cache = sandbox.folder("cache");
    const words = ["node", "--id", "A", "--host", "127.0.0.1", "--port", "0"];
    const node = open(sandbox).start(words, { NODE_COMPILE_CACHE: cache });
    await node.line(/\[Node A\]/);
    await node.kill();
    expect(readdirSync(cache, { recursive: true }).length).toBeGreaterThan(10);
  });
}

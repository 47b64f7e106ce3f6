import { execFile } from "node:child_process";
import { mkdirSync, mkdtempSync, rmSync, statfsSync, writeFileSync } from "node:fs";
import { homedir, tmpdir } from "node:os";
import { join } from "node:path";
import { pathToFileURL } from "node:url";
import { promisify } from "node:util";
import { expect, onTestFinished, test } from "vitest";
import { NODE_20, shellWith, stockNode } from "../../support/stock-node.ts";
import { FIRST_SESSION_LINES, SESSION_LINES } from "./support/cloudshell.ts";
import { NodeMirror } from "./support/node-mirror.ts";
import { nodeTarball } from "./support/node-tarball.ts";

const run = promisify(execFile);
const CHECKOUT = join(import.meta.dirname, "../../..");
const FREE_BYTES = 900e6;
const canMount = process.platform === "linux" && process.getuid?.() === 0;

/** Mounts a file system of 1 GiB, like CloudShell's home, and fills it until FREE_BYTES are left. */
async function smallHome(directory: string): Promise<string> {
  const [home, image] = [join(directory, "home"), join(directory, "home.img")];
  mkdirSync(home);
  await run("mkfs.ext4", ["-q", "-m0", image, "1G"]);
  await run("mount", ["-o", "loop", image, home]);
  onTestFinished(async () => void (await run("umount", [home])), 120_000);
  const { bavail, bsize } = statfsSync(home);
  writeFileSync(join(home, "used"), Buffer.alloc(bavail * bsize - FREE_BYTES));
  return home;
}

/** What `up` does beyond its requests to AWS: it loads the SDK, and builds the bundle. */
const BUILD_BUNDLE =
  `node --input-type=module -e 'await import("./cli/ec2/commands/commands.ts");` +
  `console.log("bundle", (await (await import("./cli/ec2/bundle/load-bundle.ts")).loadBundle()).sha256)'`;

/** Runs `lines` in a new session, which starts with Node 20, npm 10 and an empty /tmp. Resolves with the output. */
async function session(directory: string, home: string, lines: readonly string[]): Promise<string> {
  const temporary = mkdtempSync(join(directory, "tmp-"));
  const adapted = lines.map((line) =>
    line
      .replaceAll("/tmp/", `${temporary}/`)
      .replace("REPOSITORY", pathToFileURL(CHECKOUT).href)
      // This is not Amazon Linux.
      .replace(/^sudo dnf .*/, "")
      // There is no AWS here. restricted-accounts.test.ts runs these commands on the model.
      .replace(/^node \S+ ec2 .*/, "$& --help"),
  );
  const mirror = new NodeMirror([]);
  mirror.publish(process.versions.node, { "linux-x64.tar.gz": nodeTarball() });
  const { url, close } = await mirror.listen();
  onTestFinished(() => void close());
  const env = {
    ...shellWith(stockNode(NODE_20)),
    HOME: home,
    NODEJS_ORG_MIRROR: url,
    // Keep the user's registry.
    npm_config_userconfig: process.env.npm_config_userconfig ?? join(homedir(), ".npmrc"),
  };
  const versions = 'echo "Node $(node --version), npm $(npm --version)"';
  const { stdout } = await run("bash", ["-ec", [versions, ...adapted, versions].join("\n")], {
    cwd: home,
    env,
  });
  rmSync(temporary, { recursive: true });
  expect(stdout).toMatch(/^Node v20\.\S+, npm 10\..*\nNode v26\.\S+, npm 1[1-9]\.\S+\n$/s);
  return stdout;
}

test.skipIf(!canMount)(
  "the guide's lines for CloudShell fit into 900 MB, and work in the first session and in a later one",
  { timeout: 900_000 },
  async () => {
    const directory = mkdtempSync(join(tmpdir(), "raft-lite-cloudshell-"));
    // Registered first, so that it runs after the unmount.
    onTestFinished(() => rmSync(directory, { recursive: true }), 120_000);
    const home = await smallHome(directory);
    const first = await session(directory, home, [...SESSION_LINES, ...FIRST_SESSION_LINES, BUILD_BUNDLE]);
    expect(first).toContain("--instance-profile <name>");
    const later = await session(directory, home, [...SESSION_LINES, "cd raft-lite", BUILD_BUNDLE]);
    for (const output of [first, later]) expect(output).toMatch(/^bundle [0-9a-f]{64}$/m);
  },
);

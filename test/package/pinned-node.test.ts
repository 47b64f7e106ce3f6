import { spawnSync } from "node:child_process";
import {
  cpSync,
  mkdirSync,
  mkdtempSync,
  readdirSync,
  readFileSync,
  rmSync,
  symlinkSync,
  writeFileSync,
} from "node:fs";
import { tmpdir } from "node:os";
import { dirname, join, resolve } from "node:path";
import { expect, onTestFinished, test } from "vitest";

interface Locked {
  readonly optional?: boolean;
  readonly dev?: boolean;
  readonly hasInstallScript?: boolean;
  readonly os?: string;
  readonly cpu?: string;
  readonly bin?: { readonly node?: string };
}

test("`npm ci` installs the pinned Node.js binary on common platforms, and does not fail on other platforms", () => {
  const { packages } = JSON.parse(readFileSync("package-lock.json", "utf8"));
  const nodes = Object.values<Locked>(packages).filter(({ bin }) => bin?.node !== undefined);
  expect(nodes.map(({ os, cpu }) => `${os} ${cpu}`).sort()).toEqual([
    "darwin arm64",
    "darwin x64",
    "linux arm64",
    "linux x64",
    "win32 x64",
  ]);
  for (const { optional, dev, hasInstallScript } of nodes)
    expect([optional, dev, hasInstallScript]).toEqual([true, true, undefined]);
});

test("if the pinned Node.js binary is unavailable and the user's Node.js is too old, `npm ci` says so", () => {
  const words = ["--no-experimental-strip-types", "scripts/prepare.js"];
  expect(spawnSync(process.execPath, words, { encoding: "utf8" })).toMatchObject({
    status: 1,
    stderr: expect.stringMatching(/^raft-lite needs Node 22\.18 or newer[^\n]*\n$/),
  });
});

test.runIf(process.platform === "linux")(
  "the Node path in systemd units of earlier releases still works",
  () => {
    const { stdout } = spawnSync(resolve("node_modules/node/bin/node"), ["--version"], { encoding: "utf8" });
    expect(stdout).toMatch(/^v24\./);
  },
);

test.runIf(process.platform === "linux")("the user's own Node is used if the pinned Node cannot run", () => {
  const home = mkdtempSync(join(tmpdir(), "raft-lite-alpine-"));
  onTestFinished(() => rmSync(home, { recursive: true }));
  for (const file of ["package.json", "scripts/prepare.js", "scripts/pinned-node"])
    cpSync(file, join(home, file), { recursive: true });
  mkdirSync(join(home, "node_modules/.bin"), { recursive: true });
  writeFileSync(join(home, "foreign"), "#!/no/such/loader\n", { mode: 0o755 });
  symlinkSync("../../foreign", join(home, "node_modules/.bin/node"));
  const { scripts } = JSON.parse(readFileSync("package.json", "utf8"));
  const env = { PATH: `${home}/node_modules/.bin:${dirname(process.execPath)}:/usr/bin:/bin` };
  // Name the broken Node explicitly, because some shells would fall back to the next Node in the PATH.
  const line = scripts.prepare.replace(/^node/, "node_modules/.bin/node");
  expect(spawnSync("sh", ["-c", line], { cwd: home, env }).status).toBe(0);
  expect(readdirSync(join(home, "node_modules/.bin"))).toEqual([]);
});

import { spawnSync } from "node:child_process";
import { readFileSync } from "node:fs";
import { expect, test } from "vitest";

interface Locked {
  readonly optional?: boolean;
  readonly dev?: boolean;
  readonly hasInstallScript?: boolean;
  readonly os?: string;
  readonly cpu?: string;
  readonly bin?: { readonly node?: string };
}

test("npm ci brings a Node to the usual machines, and fails on none for the lack of one", () => {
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

test("where none is pinned and the user's own is too old, npm ci says so", () => {
  const words = ["--no-experimental-strip-types", "scripts/prepare.js"];
  expect(spawnSync(process.execPath, words, { encoding: "utf8" })).toMatchObject({
    status: 1,
    stderr: expect.stringMatching(/^raft-lite needs Node 22\.18 or newer[^\n]*\n$/),
  });
});

test.runIf(process.platform === "linux")(
  "the Node that units of earlier releases start is still there",
  () => {
    const { stdout } = spawnSync("node_modules/node/bin/node", ["--version"], { encoding: "utf8" });
    expect(stdout).toMatch(/^v24\./);
  },
);

import { spawnSync } from "node:child_process";
import { cpSync, existsSync, globSync, mkdtempSync, rmSync, symlinkSync } from "node:fs";
import { tmpdir } from "node:os";
import { join, resolve } from "node:path";
import { afterAll, beforeAll, expect, test } from "vitest";

/**
 * When npm installs a package from a git URL, it builds the package with `npm run prepare`. These tests run that script from
 * the application's directory.
 */

const directory = mkdtempSync(join(tmpdir(), "raft-lite-clone-"));
const clone = join(directory, "clone");

beforeAll(() => {
  const files = globSync([
    "*.json",
    "*.md",
    "LICENSE",
    "{bin,cli,docs,ec2-node,exports,page,scripts,shared,sim,worker}",
  ]);
  for (const file of files) cpSync(file, join(clone, file), { recursive: true });
  symlinkSync(resolve("node_modules"), join(clone, "node_modules"));
});
afterAll(() => rmSync(directory, { recursive: true }));

const prepare = (from: string) => {
  // Unset INIT_CWD, because npm would pass on an inherited value.
  const env = { ...process.env, INIT_CWD: undefined };
  const { status, stderr } = spawnSync("npm", ["run", "prepare", "--prefix", clone], {
    cwd: from,
    env,
    encoding: "utf8",
  });
  expect(status, stderr).toBe(0);
  return existsSync(join(clone, "dist/exports/main.js"));
};

test("the `prepare` script builds the package when it is installed as a dependency, but not in a checkout", {
  timeout: 120_000,
}, () => {
  expect(prepare(clone)).toBe(false);
  expect(prepare(directory)).toBe(true);
});

test.for([
  ["run", "prepare"],
  ["pack", "--dry-run"],
  ["start", "--", "--help"],
])("without the devDependencies, as in a global install from git, npm %s says what to do", (words) => {
  const bare = mkdtempSync(join(directory, "bare-"));
  for (const file of ["package.json", "scripts", "bin", "cli", "shared"])
    cpSync(file, join(bare, file), { recursive: true });
  const env = { ...process.env, INIT_CWD: undefined };
  const { status, stderr } = spawnSync("npm", ["--silent", "--prefix", bare, ...words], {
    cwd: words[0] === "pack" ? bare : directory,
    env,
    encoding: "utf8",
  });
  expect(status).not.toBe(0);
  expect(stderr).toMatch(/^raft-lite[^\n]*npm ci --include=dev[^\n]*\n$/);
});

test("a global install from inside the clone advises `npm pack`", () => {
  const bare = mkdtempSync(join(directory, "bare-"));
  for (const file of ["package.json", "scripts", "bin"]) cpSync(file, join(bare, file), { recursive: true });
  const env = { ...process.env, INIT_CWD: bare, npm_config_global: "true" };
  const { status, stderr } = spawnSync(process.execPath, ["scripts/prepare.js"], {
    cwd: bare,
    env,
    encoding: "utf8",
  });
  expect(status).toBe(1);
  expect(stderr).toMatch(/^raft-lite[^\n]*npm pack[^\n]*\n$/);
});

test.for([".", "cli"])(
  "`npx raft-lite` in the folder %s asks for `npm ci`, and works once dependencies are installed",
  { timeout: 120_000 },
  (folder) => {
    const bare = mkdtempSync(join(directory, "bare-"));
    for (const file of ["package.json", "scripts", "bin", "cli", "ec2-node", "shared"])
      cpSync(file, join(bare, file), { recursive: true });
    const npx = (NODE_OPTIONS: string) =>
      spawnSync("npx", ["--offline", "--no-update-notifier", "raft-lite", "status", "--help"], {
        cwd: join(bare, folder),
        env: { PATH: process.env.PATH, HOME: directory, NODE_OPTIONS },
        encoding: "utf8",
      });
    expect(npx("--no-strip-types")).toMatchObject({
      status: 1,
      stderr: expect.stringMatching(/^raft-lite: a checkout needs Node's type stripping.*\n$/),
    });
    expect(npx("")).toMatchObject({ status: 1, stderr: expect.stringMatching(/^raft-lite.*npm ci.*\n$/) });
    symlinkSync(resolve("node_modules"), join(bare, "node_modules"));
    expect(npx("")).toMatchObject({ status: 0, stderr: "" });
  },
);

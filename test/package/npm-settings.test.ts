import { spawnSync } from "node:child_process";
import { cpSync, globSync, mkdtempSync, readFileSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { expect, onTestFinished, test } from "vitest";
import { reportingNode } from "../support/stock-node.ts";

/** Runs Node in a copy of some files, which has no node_modules. */
function runInCopy(files: readonly string[], words: readonly string[]) {
  const cwd = mkdtempSync(join(tmpdir(), "raft-lite-settings-"));
  onTestFinished(() => rmSync(cwd, { recursive: true }));
  for (const file of ["package.json", ...files]) cpSync(file, join(cwd, file), { recursive: true });
  return spawnSync(process.execPath, words, { cwd, env: {}, encoding: "utf8" });
}

test.for([
  ["scripts/prepare.js", 0],
  ["scripts/finish-install.js", 1],
  ["bin/raft-lite.js start", 1],
] as const)(
  "without the devDependencies, `node %s` names the settings that omit them",
  { tags: "long" },
  ([line, status]) => {
    expect(runInCopy(["bin", "scripts", "cli", "ec2-node", "shared"], line.split(" "))).toMatchObject({
      status,
      stderr: expect.stringMatching(/^.*NODE_ENV=production.*omit=dev.*\n$/),
    });
  },
);

test.for(["scripts/prepare.js", "scripts/finish-install.js", "scripts/finish-install.js --optional"])(
  "under an older Node, `node %s` says in one line which Node it needs",
  { tags: "long" },
  (line) => {
    const oldest = JSON.parse(readFileSync("package.json", "utf8")).engines.node.replace(">=", "");
    expect(runInCopy(["bin", "scripts"], [reportingNode("24.16.0"), ...line.split(" ")])).toMatchObject({
      status: 1,
      stderr: `raft-lite needs Node ${oldest} or newer (found v24.16.0)\n`,
    });
  },
);

test("a command that needs no devDependencies is not refused", { tags: "long" }, () => {
  expect(runInCopy(["bin", "scripts"], ["scripts/finish-install.js", "--optional"])).toMatchObject({
    status: 0,
    stderr: "",
  });
});

test("a package that was packed without scripts says how to build it", { tags: "long" }, () => {
  expect(runInCopy(["bin"], ["bin/raft-lite.js", "--version"])).toMatchObject({
    status: 1,
    stderr: expect.stringMatching(/^raft-lite: .*npm pack --ignore-scripts=false.*\n$/),
  });
});

test("every line of the manual that depends on a lifecycle script overrides `ignore-scripts`", () => {
  const pages = [
    "README.md",
    "docs/{start,guides,operating,reference}/*.md",
    "examples/*/README.md",
    "deploy/Dockerfile",
  ];
  const lines = globSync(pages).flatMap(
    (page) => readFileSync(page, "utf8").match(/npm (pack\b|install[^`\n]* (git\+|node@))[^`\n]*/g) ?? [],
  );
  expect(lines).not.toEqual([]);
  expect(lines.filter((line) => !line.includes("--ignore-scripts=false"))).toEqual([]);
});

import { spawnSync } from "node:child_process";
import { readdirSync } from "node:fs";
import { join } from "node:path";
import { expect, test } from "vitest";

const hasGit = spawnSync("git", ["--version"]).status === 0;
const patches = readdirSync(import.meta.dirname).filter((name) => name.endsWith(".patch"));

test.skipIf(!hasGit).each(patches)("%s fits the sources", (name) => {
  const args = ["apply", "--check", "--whitespace=nowarn", join(import.meta.dirname, name)];
  const { status, stderr } = spawnSync("git", args, {
    cwd: join(import.meta.dirname, "../.."),
    encoding: "utf8",
  });
  expect(status, stderr).toBe(0);
});

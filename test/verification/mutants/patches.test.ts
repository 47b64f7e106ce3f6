import { spawnSync } from "node:child_process";
import { readdirSync } from "node:fs";
import { join } from "node:path";
import { expect, test } from "vitest";
import { hasGit } from "../../support/machine.ts";

const patches = readdirSync(import.meta.dirname).filter((name) => name.endsWith(".patch"));

test.skipIf(!hasGit()).each(patches)(
  "the mutant patch %s applies to the sources",
  { tags: "long" },
  (name) => {
    const args = ["apply", "--check", "--whitespace=nowarn", join(import.meta.dirname, name)];
    const { status, stderr } = spawnSync("git", args, {
      cwd: join(import.meta.dirname, "../../.."),
      encoding: "utf8",
    });
    expect(status, stderr).toBe(0);
  },
);

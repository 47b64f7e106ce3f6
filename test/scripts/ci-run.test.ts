import { spawnSync } from "node:child_process";
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { describe, expect } from "vitest";
import type { Sandbox } from "../support/process/sandbox.ts";
import { CHECKOUT, test } from "../support/process/sandbox-test.ts";

/** Runs `.ci/run` with package managers that only print their arguments. `npm run fuzz` fails. */
function run(sandbox: Sandbox, ...args: string[]) {
  const bin = sandbox.folder("bin");
  for (const name of ["npm", "apt-get", "micromamba"])
    writeFileSync(join(bin, name), `#!/bin/sh\necho "${name} $*"\n[ "$*" != "run fuzz" ]\n`, { mode: 0o755 });
  const { status, stdout, stderr } = spawnSync(join(CHECKOUT, ".ci/run"), args, {
    encoding: "utf8",
    env: { ...process.env, PATH: `${bin}:${process.env.PATH}`, TEST_SEED: "7", MOTO_PYTHON: "true" },
  });
  return { status, stdout, stderr, scripts: stdout.match(/(?<=^npm run ).*/gm) };
}

describe.runIf(process.platform === "linux")("`.ci/run` with step names", { tags: "long" }, () => {
  test("runs only those steps of the gate", ({ sandbox }) => {
    expect(run(sandbox, "long tests", "histories")).toMatchObject({
      status: 0,
      scripts: ["test:long", "histories -- --count 1"],
    });
  });

  test("runs only those steps of --all, and fails if one of them fails", ({ sandbox }) => {
    expect(run(sandbox, "--all", "simulation", "parser fuzz")).toMatchObject({
      status: 1,
      scripts: ["sim -- --seeds 667 --seed 7", "fuzz"],
    });
  });

  test("lists the steps and runs nothing if a name is unknown", ({ sandbox }) => {
    expect(run(sandbox, "check", "long")).toMatchObject({
      status: 2,
      stdout: "",
      stderr: expect.stringMatching(/^unknown step "long".*"long tests"/s),
    });
  });
});

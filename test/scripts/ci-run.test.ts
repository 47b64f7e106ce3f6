import { spawnSync } from "node:child_process";
import { cpSync, readdirSync, readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { describe, expect } from "vitest";
import type { Sandbox } from "../support/process/sandbox.ts";
import { CHECKOUT, test } from "../support/process/sandbox-test.ts";

/** Runs a copy of `.ci/run` with programs that only print their arguments. The npm script `failing` fails. */
function run(sandbox: Sandbox, args: readonly string[], failing = "") {
  const checkout = sandbox.folder("checkout");
  const bin = sandbox.folder("checkout/node_modules/.bin");
  const write = (path: string, body: string) => writeFileSync(path, `#!/bin/sh\n${body}\n`, { mode: 0o755 });
  cpSync(join(CHECKOUT, ".ci"), join(checkout, ".ci"), { recursive: true });
  write(join(checkout, ".ci/as-stranger"), 'exec "$@"');
  write(join(bin, "node"), 'shift; exec "$@"');
  for (const name of ["npm", "apt-get", "micromamba", "actionlint"])
    write(join(bin, name), `echo "${name} $*"; echo "$TEST_TOOLS" >tools; [ "$*" != "run ${failing}" ]`);
  const PATH = `${bin}:${process.env.PATH}`;
  const { status, stdout, stderr } = spawnSync(join(checkout, ".ci/run"), args, {
    encoding: "utf8",
    env: {
      ...process.env,
      PATH,
      TMPDIR: sandbox.folder("tmp"),
      TEST_SEED: "7",
      TEST_TOOLS: undefined,
      MOTO_PYTHON: "true",
    },
  });
  return { status, stdout, stderr, scripts: stdout.match(/(?<=^npm run ).*/gm) ?? [] };
}

describe.runIf(process.platform === "linux")("`.ci/run`", { tags: "long" }, () => {
  test("runs only the named steps of the gate, and shows their CPU time", ({ sandbox }) => {
    expect(run(sandbox, ["simulation", "edge histories"])).toMatchObject({
      status: 0,
      stdout: expect.stringMatching(
        /=== summary.*^simulation .*?CPU +\d+ s {2}passed$.*^all steps .*CPU +\d+ s$/ms,
      ),
      scripts: ["sim -- --seeds 100 --seed 7", "histories -- --count 1 --edge"],
    });
    expect(readdirSync(sandbox.folder("tmp"))).toEqual([]);
  });

  test("continues after a failed step, and keeps only its log", ({ sandbox }) => {
    const { status, stdout, scripts } = run(sandbox, ["--all", "parser fuzz", "simulation"], "fuzz");
    expect([status, scripts]).toEqual([1, ["fuzz", "sim -- --seeds 667 --seed 7"]]);
    const [, logs = ""] =
      /^The logs of the failed steps are in (.*)\n\d+ passed, 1 failed/m.exec(stdout) ?? [];
    expect(readdirSync(logs)).toEqual(["parser-fuzz.log"]);
    expect(readFileSync(join(logs, "parser-fuzz.log"), "utf8")).toBe("npm run fuzz\n");
  });

  test("stops if `check` fails", ({ sandbox }) => {
    expect(run(sandbox, [], "check")).toMatchObject({
      status: 1,
      stdout: expect.stringMatching(/\n\d+ passed, 1 failed, 0 skipped\n$/),
      scripts: ["check"],
    });
  });

  test("tells the tests which programs it installs", ({ sandbox }) => {
    run(sandbox, ["simulation"]);
    const tools = readFileSync(join(sandbox.folder("checkout"), "tools"), "utf8")
      .trim()
      .split(" ");
    expect(tools).toEqual(expect.arrayContaining(["strace", "script", "logrotate"]));
    expect(tools).not.toContain("chromium");
  });

  test("checks the bundle sizes right after `check`", ({ sandbox }) => {
    expect(run(sandbox, []).scripts.slice(0, 2)).toEqual(["check", expect.stringContaining("bundle-sizes")]);
  });

  test("with --all, runs every suite of the gate without a filter", ({ sandbox }) => {
    const suites = run(sandbox, []).scripts.flatMap((script) => /^test:\w+/.exec(script) ?? []);
    expect(suites).toContain("test:compat");
    expect(run(sandbox, ["--all"]).scripts).toEqual(expect.arrayContaining(suites));
  });

  test("with --help, lists the steps and runs nothing", ({ sandbox }) => {
    expect(run(sandbox, ["--help", "--all"])).toMatchObject({
      status: 0,
      stdout: expect.stringMatching(/^usage: .*"sweeps"/s),
      scripts: [],
    });
  });

  test("lists the steps and runs nothing if a name is unknown", ({ sandbox }) => {
    expect(run(sandbox, ["check", "long"])).toMatchObject({
      status: 2,
      stdout: "",
      stderr: expect.stringMatching(/^unknown step "long".*"long tests"/s),
    });
  });
});

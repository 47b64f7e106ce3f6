import type { ChildProcess } from "node:child_process";
import { spawn } from "node:child_process";
import { once } from "node:events";
import { cpSync, mkdirSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join, resolve } from "node:path";
import { afterEach, beforeEach, describe, expect, test, vi } from "vitest";
import { IS_WINDOWS, removeTemporary } from "../../support/machine.ts";
import { hasTool } from "../../support/process/find-tool.ts";
import { reportingNode } from "../../support/stock-node.ts";

/** Stands in for the CLI, so that these tests run only the launcher. */
const PROGRAM = `
const say = (line: string) => console.log(line);
say("pid " + process.pid);
say("arguments " + JSON.stringify(process.argv.slice(2)));
const [what] = process.argv.slice(2);
if (what === "exit") process.exitCode = 7;
if (what === "wait") {
  setInterval(() => say("tick"), 20);
  process.on("SIGTERM", () => { say("got SIGTERM"); process.exit(0); });
}
if (process.argv[3] === "slow") setInterval(() => say("tick"), 20);
`;

let home: string;
let launched: { process: ChildProcess; stdout: string; stderr: string }[];

beforeEach(() => {
  launched = [];
  home = mkdtempSync(join(tmpdir(), "raft-lite-launcher-"));
  mkdirSync(join(home, "cli"));
  cpSync(resolve("bin"), join(home, "bin"), { recursive: true });
  writeFileSync(
    join(home, "package.json"),
    JSON.stringify({
      type: "module",
      engines: { node: ">=26.6" },
      scripts: { start: "node bin/raft-lite.js wait" },
    }),
  );
  writeFileSync(join(home, "cli/main.ts"), PROGRAM);
});

afterEach(() => {
  for (const { process: child, stdout } of launched) {
    child.kill("SIGKILL");
    const pid = /^pid (\d+)$/m.exec(stdout)?.[1];
    try {
      // Check the command line before killing, because the process has normally exited and its pid may have been reused.
      if (readFileSync(`/proc/${pid}/cmdline`, "utf8").includes(home)) process.kill(Number(pid), "SIGKILL");
    } catch {
      // The process has already exited.
    }
  }
  removeTemporary(home);
});

function launch(nodeOptions: string, ...args: string[]) {
  return run(process.execPath, [join(home, "bin/raft-lite.js"), ...args], nodeOptions);
}

function run(command: string, args: string[], nodeOptions = "") {
  const child = spawn(command, args, {
    cwd: home,
    env: { ...process.env, NODE_OPTIONS: nodeOptions },
    stdio: ["ignore", "pipe", "pipe"],
    // Start a new process group, as a terminal does for each command.
    detached: true,
  });
  const output = { process: child, stdout: "", stderr: "" };
  child.stdout.on("data", (data) => {
    output.stdout += data;
  });
  child.stderr.on("data", (data) => {
    output.stderr += data;
  });
  launched.push(output);
  return output;
}

async function untilRunning(output: { stdout: string }): Promise<void> {
  await vi.waitFor(() => expect(output.stdout).toMatch(/tick/), { timeout: 20_000 });
}

async function expectRefusal(version: string): Promise<void> {
  const output = launch(reportingNode(version), "node");
  expect(await once(output.process, "close")).toEqual([1, null]);
  expect(output.stdout).toBe("");
  expect(output.stderr).toBe(`raft-lite needs Node 26.6 or newer (found v${version})\n`);
}

const count = (text: string, part: string) => text.split(part).length - 1;

describe.skipIf(IS_WINDOWS)("the launcher of a checkout", { tags: "long" }, () => {
  test("the launcher runs the sources in its own process", async () => {
    const output = launch("", "exit", "SET x=5", "--port", "8000");
    expect(await once(output.process, "close")).toEqual([7, null]);
    expect(output.stdout).toBe(`pid ${output.process.pid}\narguments ["exit","SET x=5","--port","8000"]\n`);
    expect(output.stderr).toBe("");
  });

  test.each(["22.22.1", "24.8.0", "26.5.9"])("the launcher refuses Node %s in one line", expectRefusal);

  test.for<Parameters<typeof reportingNode>>([
    ["26.6.0"],
    ["26.10.0"],
    ["27.0.0-pre"],
    ["26.5.1", "deno"],
    ["24.3.0", "bun"],
  ])("the launcher accepts Node %s", async (runtime) => {
    expect(await once(launch(reportingNode(...runtime), "exit").process, "close")).toEqual([7, null]);
  });

  test("without type stripping, the launcher says so in one line", async () => {
    const output = launch("--no-strip-types", "node");
    expect(await once(output.process, "close")).toEqual([1, null]);
    expect(output.stderr).toMatch(/^raft-lite: a checkout needs Node's type stripping.*\n$/);
  });

  test("a node without a terminal survives a SIGHUP that arrives before its handler is installed", async () => {
    const output = launch("", "node", "slow");
    await untilRunning(output);
    process.kill(-output.process.pid!, "SIGHUP");
    const ticks = count(output.stdout, "tick");
    await vi.waitFor(() => expect(count(output.stdout, "tick")).toBeGreaterThan(ticks + 10), {
      timeout: 20_000,
    });
  });

  const AS_PROCESS_1 = ["--pid", "--fork"];
  const canBeProcess1 = hasTool("unshare", [...AS_PROCESS_1, "true"]);
  test.runIf(canBeProcess1).each([
    ["SIGTERM", 143],
    ["SIGINT", 130],
  ])(
    "as PID 1, the launcher exits on a %s that arrives before the program has a handler",
    async (signal, code) => {
      writeFileSync(
        join(home, "cli/main.ts"),
        `process.kill(process.pid, "${signal}"); setTimeout(() => {}, 5000);`,
      );
      const words = [...AS_PROCESS_1, process.execPath, join(home, "bin/raft-lite.js"), "node"];
      expect(await once(run("unshare", words, "").process, "close")).toEqual([code, null]);
    },
  );
});

/** The package contains only compiled files. */
describe("the launcher of the package", () => {
  beforeEach(() => {
    rmSync(join(home, "cli"), { recursive: true });
    mkdirSync(join(home, "dist/cli"), { recursive: true });
    const compiled = PROGRAM.replace("(line: string)", "(line)");
    writeFileSync(join(home, "dist/cli/main.js"), `${compiled}\nsay("flags " + process.execArgv);`);
  });

  test("the package's launcher runs the compiled CLI without a child process", async () => {
    const output = launch("", "exit", "SET x=5");
    expect(await once(output.process, "close")).toEqual([7, null]);
    expect(output.stdout).toContain(`pid ${output.process.pid}\n`);
    expect(output.stdout).toContain(`arguments ["exit","SET x=5"]`);
    expect(output.stdout).toContain("flags \n");
    expect(output.stderr).toBe("");
  });

  test("the package's launcher needs no type stripping", async () => {
    expect(await once(launch("--no-strip-types", "exit").process, "close")).toEqual([7, null]);
  });

  test("the package's launcher refuses an older Node in one line", () => expectRefusal("24.8.0"));

  test("the package's launcher limits a node's young generation, without a child process", async () => {
    const output = launch("", "node", "--id", "A");
    expect(await once(output.process, "close")).toEqual([0, null]);
    expect(output.stdout).toContain(`pid ${output.process.pid}\n`);
    expect(output.stdout).toContain(`arguments ["node","--id","A"]`);
    // Windows cannot replace a process.
    expect(output.stdout).toContain(IS_WINDOWS ? "flags \n" : "flags --max-semi-space-size=16\n");
    expect(output.stderr).toBe("");
  });

  test("`raft-lite start` limits the young generation of its nodes on every platform", async () => {
    const output = launch("", "start");
    expect(await once(output.process, "close")).toEqual([0, null]);
    expect(output.stdout).toContain("flags --max-semi-space-size=16\n");
  });

  test.each(["node", "start"])("`raft-lite %s` respects a limit in NODE_OPTIONS", async (command) => {
    const output = launch("--max_semi_space_size=32", command);
    expect(await once(output.process, "close")).toEqual([0, null]);
    expect(output.stdout).toContain("flags \n");
  });

  test("the package's launcher keeps Node's options when it adds the limit", async () => {
    const output = run(process.execPath, ["--max-old-space-size=64", join(home, "bin/raft-lite.js"), "node"]);
    expect(await once(output.process, "close")).toEqual([0, null]);
    expect(output.stdout).toContain(
      `flags --max-old-space-size=64${IS_WINDOWS ? "" : ",--max-semi-space-size=16"}\n`,
    );
  });
});

describe.runIf(process.platform === "linux")("the launcher under npm", { tags: "long" }, () => {
  test.each(["SIGTERM", "SIGKILL"] as const)(
    "the program stops cleanly when npm is killed by %s",
    async (signal) => {
      const output = run("npm", ["start"]);
      await untilRunning(output);
      output.process.kill(signal);
      await vi.waitFor(() => expect(output.stdout).toContain("got SIGTERM"), { timeout: 20_000 });
    },
  );
});

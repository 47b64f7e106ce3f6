import type { ChildProcess } from "node:child_process";
import { spawn } from "node:child_process";
import { once } from "node:events";
import { cpSync, mkdirSync, mkdtempSync, readFileSync, renameSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join, resolve } from "node:path";
import { afterEach, beforeEach, describe, expect, test, vi } from "vitest";
import { IS_WINDOWS, removeTemporary } from "../../support/machine.ts";
import { hasTool } from "../../support/process/find-tool.ts";
import { oldNode } from "../../support/process/sandbox-test.ts";

/**
 * Tests the launcher on a Node that cannot run TypeScript. The current Node simulates both versions: the old Node with type
 * stripping off, and the pinned Node with it on.
 */
const PROGRAM = `
const say = (line: string) => console.log(line);
say("pid " + process.pid);
say("arguments " + JSON.stringify(process.argv.slice(2)));
const [what] = process.argv.slice(2);
if (what === "exit") process.exitCode = 7;
if (what === "return") say("nothing left to do");
if (what === "wait") {
  setInterval(() => say("tick"), 20);
  process.on("SIGINT", () => say("got SIGINT"));
  process.on("SIGTERM", () => { say("got SIGTERM"); process.exit(0); });
}
if (what === "lock") {
  setInterval(() => say("tick"), 20);
  for (const signal of ["SIGHUP", "SIGQUIT", "SIGUSR1", "SIGUSR2"]) process.on(signal, () => say("got " + signal));
}
if (what === "be-killed") process.kill(process.pid, "SIGKILL");
if (what === "wait-without-listeners" || process.argv[3] === "slow") setInterval(() => say("tick"), 20);
`;

let home: string;
let launched: { process: ChildProcess; stdout: string; stderr: string }[];

beforeEach(() => {
  launched = [];
  home = mkdtempSync(join(tmpdir(), "raft-lite-launcher-"));
  for (const folder of ["bin", "cli", "node_modules/.bin"]) {
    mkdirSync(join(home, folder), { recursive: true });
  }
  cpSync(resolve("bin"), join(home, "bin"), { recursive: true });
  writeFileSync(
    join(home, "package.json"),
    `{ "type": "module", "scripts": { "start": "node bin/raft-lite.js wait" } }`,
  );
  writeFileSync(join(home, "cli/main.ts"), PROGRAM);
  const pinned = `#!/bin/sh\nunset NODE_OPTIONS\nexec '${process.execPath}' "$@"\n`;
  writeFileSync(join(home, "node_modules/.bin/node"), pinned, { mode: 0o755 });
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

function launch(...args: string[]) {
  return run(process.execPath, [join(home, "bin/raft-lite.js"), ...args], "--no-strip-types");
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

/** Waits until the program runs and gives its process id. */
async function programOf(output: { stdout: string }): Promise<number> {
  await vi.waitFor(() => expect(output.stdout).toMatch(/tick/), { timeout: 20_000 });
  return Number(/^pid (\d+)$/m.exec(output.stdout)?.[1]);
}

function stateOf(pid: number): string | undefined {
  try {
    // Other systems have no /proc, and under Wine it lists unrelated processes.
    if (process.platform !== "linux" && process.kill(pid, 0)) return "R";
    return /\) (.)/.exec(readFileSync(`/proc/${pid}/stat`, "latin1"))?.[1];
  } catch {
    return undefined;
  }
}

const count = (text: string, part: string) => text.split(part).length - 1;

describe.skipIf(IS_WINDOWS)("the launcher under a Node that is too old", { tags: "long" }, () => {
  test("the launcher passes on arguments, output and the exit code", async () => {
    const output = launch("exit", "SET x=5", "--port", "8000");
    expect(await once(output.process, "close")).toEqual([7, null]);
    expect(output.stdout).toContain(`arguments ["exit","SET x=5","--port","8000"]`);
    expect(output.stdout).not.toContain(`pid ${output.process.pid}\n`);
    expect(output.stderr).toBe("");
  });

  test("the launcher exits when the program finishes", async () => {
    expect(await once(launch("return").process, "close")).toEqual([0, null]);
  });

  test("the launcher forwards SIGTERM", async () => {
    const output = launch("wait");
    await programOf(output);
    output.process.kill("SIGTERM");
    expect(await once(output.process, "close")).toEqual([0, null]);
    expect(output.stdout).toContain("got SIGTERM");
  });

  test("the launcher exits by the same signal that killed the program", async () => {
    const output = launch("wait-without-listeners");
    await programOf(output);
    output.process.kill("SIGTERM");
    expect(await once(output.process, "close")).toEqual([null, "SIGTERM"]);
  });

  test("the launcher forwards every signal that `raft-lite lock` relays, even in quick succession", async () => {
    const output = launch("lock");
    await programOf(output);
    for (const signal of ["SIGHUP", "SIGQUIT", "SIGUSR1", "SIGUSR2"] as const) {
      for (const times of [1, 2]) {
        output.process.kill(signal);
        await vi.waitFor(() => expect(count(output.stdout, `got ${signal}`)).toBe(times), {
          timeout: 20_000,
        });
      }
    }
  });

  test("a node without a terminal survives a SIGHUP that arrives before its handler is installed", async () => {
    const output = launch("node", "slow");
    await programOf(output);
    process.kill(-output.process.pid!, "SIGHUP");
    const ticks = count(output.stdout, "tick");
    await vi.waitFor(() => expect(count(output.stdout, "tick")).toBeGreaterThan(ticks + 10), {
      timeout: 20_000,
    });
  });

  const AS_PROCESS_1 = ["--pid", "--fork"];
  const canBeProcess1 = hasTool("unshare", [...AS_PROCESS_1, "true"]);
  test.runIf(canBeProcess1)("as PID 1, the launcher exits with 137 when the program is killed", async () => {
    const words = [...AS_PROCESS_1, process.execPath, join(home, "bin/raft-lite.js"), "be-killed"];
    expect(await once(run("unshare", words, "--no-strip-types").process, "close")).toEqual([137, null]);
  });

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

  test("the program gets CTRL+C once, although the terminal signals both it and the launcher", async () => {
    const output = launch("wait");
    await programOf(output);
    process.kill(-output.process.pid!, "SIGINT");
    await vi.waitFor(() => expect(output.stdout).toContain("got SIGINT"), { timeout: 20_000 });
    // Wait long enough for a duplicate SIGINT from the launcher to arrive.
    await new Promise((done) => setTimeout(done, 500));
    expect(count(output.stdout, "got SIGINT")).toBe(1);
  });

  test("killing the launcher ends the program", async () => {
    const output = launch("wait");
    const pid = await programOf(output);
    output.process.kill("SIGKILL");
    await vi.waitFor(() => expect([undefined, "Z"]).toContain(stateOf(pid)), { timeout: 20_000 });
  });

  test.runIf(process.platform === "linux")(
    "SIGSTOP and SIGCONT to the launcher also stop and resume the program",
    async () => {
      const output = launch("wait");
      const pid = await programOf(output);
      output.process.kill("SIGSTOP");
      await vi.waitFor(() => expect(stateOf(pid)).toBe("T"), { timeout: 20_000 });
      const ticks = count(output.stdout, "tick");
      output.process.kill("SIGCONT");
      await vi.waitFor(() => expect(count(output.stdout, "tick")).toBeGreaterThan(ticks + 2), {
        timeout: 20_000,
      });
    },
  );

  test("without a pinned Node, the launcher says in one line to run `npm ci`", async () => {
    rmSync(join(home, "node_modules"), { recursive: true });
    const output = launch("exit");
    expect(await once(output.process, "close")).toEqual([1, null]);
    expect(output.stderr).toMatch(/^raft-lite: run `npm ci --include=dev` in the checkout first\..*\n$/);
  });

  test("if `npm ci` has supplied no Node, the launcher does not advise it again", async () => {
    rmSync(join(home, "node_modules/.bin"), { recursive: true });
    mkdirSync(join(home, "node_modules/preact"));
    const output = launch("exit");
    expect(await once(output.process, "close")).toEqual([1, null]);
    expect(output.stderr).toMatch(/^raft-lite needs Node 22\.18 or newer \(found \S+\); install Node 24\n$/);
  });

  test("the launcher finds a pinned Node that npm has not linked", async () => {
    const folder = join(home, `node_modules/node-${process.platform}-${process.arch}`);
    mkdirSync(folder);
    renameSync(join(home, "node_modules/.bin"), join(folder, "bin"));
    expect(await once(launch("exit").process, "close")).toEqual([7, null]);
  });
});

/**
 * The package contains only compiled files. The current Node with SQLite disabled simulates a Node before 22.13, which needs
 * a flag for SQLite.
 */
describe("the launcher of the package", () => {
  beforeEach(() => {
    rmSync(join(home, "cli"), { recursive: true });
    mkdirSync(join(home, "dist/cli"), { recursive: true });
    const compiled = PROGRAM.replace("(line: string)", "(line)");
    writeFileSync(join(home, "dist/cli/main.js"), `${compiled}\nsay("flags " + process.execArgv);`);
  });

  function launchPackage(nodeOptions: string, ...args: string[]) {
    return run(process.execPath, [join(home, "bin/raft-lite.js"), ...args], nodeOptions);
  }

  test("the package's launcher runs the compiled CLI without a child process", async () => {
    const output = launchPackage("", "exit", "SET x=5");
    expect(await once(output.process, "close")).toEqual([7, null]);
    expect(output.stdout).toContain(`pid ${output.process.pid}\n`);
    expect(output.stdout).toContain(`arguments ["exit","SET x=5"]`);
    expect(output.stdout).toContain("flags \n");
    expect(output.stderr).toBe("");
  });

  test("the package's launcher reruns Node with --experimental-sqlite if that flag is needed", async () => {
    const output = launchPackage("--no-experimental-sqlite", "exit", "SET x=5");
    expect(await once(output.process, "close")).toEqual([7, null]);
    expect(output.stdout).not.toContain(`pid ${output.process.pid}\n`);
    expect(output.stdout).toContain(`arguments ["exit","SET x=5"]`);
    expect(output.stdout).toContain("flags --experimental-sqlite\n");
    expect(output.stderr).toBe("");
  });

  test("the package's launcher limits a node's young generation, without a child process", async () => {
    const output = launchPackage("", "node", "--id", "A");
    expect(await once(output.process, "close")).toEqual([0, null]);
    expect(output.stdout).toContain(`pid ${output.process.pid}\n`);
    expect(output.stdout).toContain(`arguments ["node","--id","A"]`);
    // Windows cannot replace a process.
    expect(output.stdout).toContain(IS_WINDOWS ? "flags \n" : "flags --max-semi-space-size=16\n");
    expect(output.stderr).toBe("");
  });

  test("`raft-lite start` limits the young generation of its nodes on every platform", async () => {
    const output = launchPackage("", "start");
    expect(await once(output.process, "close")).toEqual([0, null]);
    expect(output.stdout).toContain("flags --max-semi-space-size=16\n");
  });

  test.each(["node", "start"])("`raft-lite %s` keeps the limit when it reruns Node", async (command) => {
    const output = launchPackage("--no-experimental-sqlite", command);
    expect(await once(output.process, "close")).toEqual([0, null]);
    expect(output.stdout).toContain("flags --experimental-sqlite,--max-semi-space-size=16\n");
  });

  test.each(["node", "start"])("`raft-lite %s` respects a limit in NODE_OPTIONS", async (command) => {
    const output = launchPackage("--max_semi_space_size=32", command);
    expect(await once(output.process, "close")).toEqual([0, null]);
    expect(output.stdout).toContain("flags \n");
  });

  test("the package's launcher keeps Node's options when it reruns Node", async () => {
    const child = ["--max-old-space-size=64", join(home, "bin/raft-lite.js"), "return"];
    const output = run(process.execPath, child, "--no-experimental-sqlite");
    expect(await once(output.process, "close")).toEqual([0, null]);
    expect(output.stdout).toContain("flags --experimental-sqlite,--max-old-space-size=64\n");
  });

  test("killing the package's launcher ends the program", async () => {
    const output = launchPackage("--no-experimental-sqlite", "wait");
    const pid = await programOf(output);
    expect(pid).not.toBe(output.process.pid);
    output.process.kill("SIGKILL");
    await vi.waitFor(() => expect([undefined, "Z"]).toContain(stateOf(pid)), { timeout: 20_000 });
  });

  const old = oldNode();
  test.runIf(old !== null)(
    "on an old Node, the package's launcher says in one line which Node it needs",
    { tags: "long" },
    async () => {
      const output = run(old!, [join(home, "bin/raft-lite.js"), "exit"]);
      expect(await once(output.process, "close")).toEqual([1, null]);
      expect(output.stderr).toMatch(
        /^raft-lite needs Node 22\.12 or newer \(found v\d+\.\d+\.\d+\); install Node 24, or add it to this project with: npm install .* node@[\d.]+\n$/,
      );
    },
  );
});

describe.runIf(process.platform === "linux")("the launcher under npm", { tags: "long" }, () => {
  test.each(["SIGTERM", "SIGKILL"] as const)(
    "the program stops cleanly when npm is killed by %s",
    async (signal) => {
      const output = run("npm", ["start"]);
      await programOf(output);
      output.process.kill(signal);
      await vi.waitFor(() => expect(output.stdout).toContain("got SIGTERM"), { timeout: 20_000 });
    },
  );
});

import type { ChildProcess } from "node:child_process";
import { spawn } from "node:child_process";
import { mkdtempSync, rmSync } from "node:fs";
import type { AddressInfo } from "node:net";
import { createServer } from "node:net";
import { tmpdir } from "node:os";
import { join, resolve } from "node:path";
import { afterEach, expect, test, vi } from "vitest";

/** Tests `npm run dev` itself, without nodes. test/system/edge runs whole clusters with it. */
const DEV = resolve(import.meta.dirname, "../../scripts/dev.ts");

const directory = mkdtempSync(join(tmpdir(), "raft-lite dev-"));
let child: ChildProcess | null = null;

afterEach(() => {
  child?.kill();
  rmSync(directory, { recursive: true, force: true });
});

/** Runs the dev script until it exits. `onOutput` receives all output so far. */
async function run(words: readonly string[], onOutput: (text: string, child: ChildProcess) => void) {
  const running = spawn(process.execPath, [DEV, "--persist-to", directory, ...words], { stdio: "pipe" });
  child = running;
  let stdout = "";
  let stderr = "";
  running.stdout.on("data", (data) => {
    stdout += data;
    onOutput(stdout, running);
  });
  running.stderr.on("data", (data) => {
    stderr += data;
  });
  const [code, signal] = await new Promise<unknown[]>((end) => running.on("close", (...how) => end(how)));
  return { code, signal, stdout, stderr };
}

test.each(["--port N", "--port=N"])("`npm run dev` reports a port in use in one line: %s", async (words) => {
  const server = createServer();
  await new Promise<void>((listening) => server.listen(0, "127.0.0.1", listening));
  const { port } = server.address() as AddressInfo;
  const said = await run(words.replace("N", String(port)).split(" "), () => undefined);
  server.close();
  expect(said).toEqual({
    ...{ code: 1, signal: null, stdout: "" },
    stderr: expect.stringMatching(
      `^port ${port} is in use; .* with: npm run dev -- --persist-to '${directory}' --port \\d+\n$`,
    ),
  });
});

test.each<[string, RegExp, NodeJS.Signals]>([
  ["before it is ready", /Starting local server/, "SIGTERM"],
  ["as soon as it is ready", /Ready on/, "SIGTERM"],
  ["with its nodes running", /Nodes: /, "SIGINT"],
])("stopping `npm run dev` %s exits with 0", async (_, when, how) => {
  let isAsked = false;
  const { code, signal } = await run(["--port", "0"], (text, running) => {
    if (isAsked || !when.test(text)) return;
    isAsked = true;
    running.kill(how);
  });
  expect({ isAsked, code, signal }).toEqual({ isAsked: true, code: 0, signal: null });
});

test("`npm run dev | head` stops without a stack trace", async () => {
  const { code, stderr } = await run(["--port", "0"], (_, running) => running.stdout!.destroy());
  expect({ code, stderr }).toEqual({ code: 0, stderr: expect.not.stringContaining("EPIPE") });
});

test("wrangler's errors are shown, but not the trace that esbuild may print during a stop", async () => {
  expect((await run(["--port", "0", "--no-such-flag"], () => undefined)).stderr).toContain(
    "Unknown argument",
  );
  // Print a fake stack trace, because esbuild prints the real trace only on some shutdowns.
  const trace = `if (/wrangler.js$/.test(process.argv[1])) for (const signal of ["SIGINT", "SIGTERM"]) process.on(signal, () => console.error("goroutine"))`;
  vi.stubEnv("NODE_OPTIONS", `--import=data:text/javascript,${encodeURIComponent(trace)}`);
  const { stderr } = await run(
    ["--port", "0"],
    (text, running) => /Reset:/.test(text) && running.kill("SIGINT"),
  );
  expect(stderr).not.toContain("goroutine");
});

test("the suggested command to delete the dev data quotes the path", async () => {
  const { stdout } = await run(
    ["--port", "0"],
    (text, running) => /Reset: .*\n/.test(text) && running.kill(),
  );
  expect(stdout).toContain(`then run rm -r '${directory}'\n`);
});

import type { ChildProcess } from "node:child_process";
import { spawn } from "node:child_process";
import { createHash } from "node:crypto";
import { mkdtempSync, rmSync, writeFileSync } from "node:fs";
import type { AddressInfo } from "node:net";
import { createServer } from "node:net";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { afterEach, beforeEach, describe, expect, test } from "vitest";
import { CHECKOUT } from "../../support/process/sandbox-test.ts";
import { until } from "../../support/until.ts";

const BIN = join(CHECKOUT, "bin/raft-lite.js");

let directory: string;
let processes: Process[] = [];

beforeEach(() => {
  directory = mkdtempSync(join(tmpdir(), "raft-lite-process-"));
});
afterEach(async () => {
  for (const running of processes) running.child.kill("SIGKILL");
  await Promise.all(processes.map(({ ended }) => ended));
  processes = [];
  rmSync(directory, { recursive: true, force: true });
});

interface Process {
  readonly child: ChildProcess;
  readonly stdout: () => string;
  readonly stderr: () => string;
  readonly ended: Promise<number | null>;
}

function run(...args: string[]): Process {
  let stdout = "";
  let stderr = "";
  const env = { ...process.env, RAFT_SECRET: undefined };
  const child = spawn(process.execPath, [BIN, ...args], { env, stdio: ["ignore", "pipe", "pipe"] });
  child.stdout?.setEncoding("utf8").on("data", (text: string) => {
    stdout += text;
  });
  child.stderr?.setEncoding("utf8").on("data", (text: string) => {
    stderr += text;
  });
  const ended = new Promise<number | null>((resolve) => child.on("close", resolve));
  const running: Process = { child, stdout: () => stdout, stderr: () => stderr, ended };
  processes.push(running);
  return running;
}

const runNode = (port: number, ...args: string[]) =>
  run("node", "--id", "A", "--port", String(port), "--host", "127.0.0.1", "--data-dir", directory, ...args);

function says(running: Process, text: string): Promise<true> {
  return until(`the node says ${text}`, () => running.stdout().includes(text));
}

describe("a node's process", () => {
  test.each(["SIGINT", "SIGTERM"] as const)(
    'a node serves as soon as it logs "Started", and stops cleanly on %s',
    async (signal) => {
      const node = runNode(0);
      await says(node, "[Node A] Started on port ");
      const port = /Started on port (\d+)/.exec(node.stdout())?.[1];
      const { status } = await fetch(`http://127.0.0.1:${port}/status`);
      expect(status).toBe(200);
      node.child.kill(signal);
      expect(await node.ended).toBe(0);
      expect(node.stdout()).toMatch(/\[Node A\] Stopped\n$/);
      expect(node.stderr()).toBe("");
    },
  );

  test("a node also exits with 0 on repeated signals", async () => {
    const node = runNode(0);
    await says(node, "Started");
    node.child.kill("SIGINT");
    const again = setInterval(() => node.child.kill("SIGINT"), 50);
    expect(await node.ended).toBe(0);
    clearInterval(again);
  });

  test("a node reports a port in use in one line, and leaves nothing behind", async () => {
    const server = createServer().listen(0, "127.0.0.1");
    await new Promise((resolve) => server.once("listening", resolve));
    const { port } = server.address() as AddressInfo;
    const node = runNode(port);
    expect(await node.ended).toBe(1);
    expect(node.stderr()).toMatch(/^raft-lite: port \d+ is in use: [^\n]*--port\n$/);
    server.close();
    const second = runNode(0);
    await says(second, "Started");
  });

  test.each([
    [[], "Apply → SET pin (7 bytes)"],
    [["--log", "json"], '"cmd":"SET pin (7 bytes)"'],
    [["--verbose"], "Apply → SET pin=hunter2"],
  ])("a node with a token and the flags %j logs %s", async (flags, line) => {
    const file = join(directory, "token-file");
    writeFileSync(file, "a-word\n");
    const node = runNode(0, "--token-file", file, ...flags);
    await says(node, "Became Leader");
    const port = /Started on port (\d+)/.exec(node.stdout())?.[1];
    await fetch(`http://127.0.0.1:${port}/command`, {
      method: "POST",
      headers: { authorization: "Bearer a-word" },
      body: '{"cmd":"SET pin=hunter2"}',
    });
    await says(node, line);
    node.child.kill("SIGTERM");
    expect(await node.ended).toBe(0);
    expect(node.stdout().includes("hunter2")).toBe(flags.includes("--verbose"));
    expect(node.stdout() + node.stderr()).not.toContain("a-word");
  });

  test("a node keeps running when its stdout is closed", async () => {
    const node = runNode(0, "--verbose");
    await says(node, "Became Leader");
    const port = /Started on port (\d+)/.exec(node.stdout())?.[1];
    node.child.stdout?.destroy();
    for (let i = 0; i < 50; i++) {
      const response = await fetch(`http://127.0.0.1:${port}/command`, {
        method: "POST",
        body: JSON.stringify({ cmd: `SET x=${i}` }),
      });
      expect(response.status).toBe(200);
    }
    node.child.kill("SIGTERM");
    expect(await node.ended).toBe(0);
  });

  test("a slow reader of stdout does not block the node", async () => {
    const node = runNode(0, "--verbose");
    await says(node, "Became Leader");
    const port = /Started on port (\d+)/.exec(node.stdout())?.[1];
    node.child.stdout?.pause();
    const value = createHash("sha512").update("x").digest("hex").repeat(8);
    for (let i = 0; i < 2000; i += 100) {
      const batch = Array.from({ length: 100 }, (_, j) =>
        fetch(`http://127.0.0.1:${port}/command`, {
          method: "POST",
          body: JSON.stringify({ cmd: `SET k${i + j}=${value}` }),
        }),
      );
      for (const response of await Promise.all(batch)) expect(response.status).toBe(200);
    }
    node.child.stdout?.resume();
    node.child.kill("SIGTERM");
    expect(await node.ended).toBe(0);
  });

  test("--log json prints one JSON object per line", async () => {
    const node = runNode(0, "--log", "json");
    await says(node, '"leader"');
    node.child.kill("SIGTERM");
    await node.ended;
    const events = node
      .stdout()
      .trimEnd()
      .split("\n")
      .map((line) => JSON.parse(line));
    expect(events.map(({ event }) => event)).toEqual(
      expect.arrayContaining(["started", "candidate", "leader", "stopped"]),
    );
    for (const { node: name, time } of events) {
      expect(name).toBe("A");
      expect(Date.parse(time)).toBeGreaterThan(0);
    }
  });
});

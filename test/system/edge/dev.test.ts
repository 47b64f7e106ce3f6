import { execFileSync } from "node:child_process";
import { existsSync, readFileSync } from "node:fs";
import { createServer } from "node:net";
import { brotliDecompressSync } from "node:zlib";
import { describe, expect } from "vitest";
import { OFFLINE } from "../../support/edge/wrangler-dev.ts";
import { call, post } from "../../support/process/http.ts";
import type { Running } from "../../support/process/running.ts";
import type { Sandbox } from "../../support/process/sandbox-test.ts";
import { CHECKOUT, NODE, test } from "../../support/process/sandbox-test.ts";
import { until } from "../../support/until.ts";

/** Tests that `npm run dev`, which wraps wrangler, reports errors in one line and leaves no process behind. */

const NODES = /^Nodes: .*\/A /;

function dev(sandbox: Sandbox, port: number, state: string, env: NodeJS.ProcessEnv = {}): Running {
  const words = ["--port", String(port), "--persist-to", state];
  return sandbox.run(`dev ${port}`, NODE, ["scripts/dev.ts", ...words], {
    cwd: CHECKOUT,
    env: { ...process.env, ...env },
  });
}

/** Runs the shell command that a failed command suggests after `with: ` in its one-line error. */
async function followAdvice(sandbox: Sandbox, refused: Running, flags = ""): Promise<Running> {
  expect(await refused.ended()).toMatchObject({ code: 1 });
  expect(refused.lines).toHaveLength(1);
  const line = `${refused.lines[0]!.split("with: ")[1]} ${flags}`;
  const env = { ...process.env, ...OFFLINE };
  return sandbox.run(line, "sh", ["-c", line], { cwd: CHECKOUT, env });
}

test("`npm run dev` reports a port or state directory in use in one line, and suggests a working command", async ({
  sandbox,
}) => {
  const [taken] = (await sandbox.ports(3)) as [number];
  const server = createServer().listen(taken, "127.0.0.1");
  sandbox.atEnd(() => server.close());
  const state = sandbox.folder("my state");
  await (await followAdvice(sandbox, dev(sandbox, taken, state))).line(NODES);
  const second = dev(sandbox, taken + 1, state);
  await second.line(/state is in use/);
  await (await followAdvice(sandbox, second)).line(NODES);
});

test("RAFT_CHAOS=0 disables fault injection, and `chaos` prints the wrangler command that enables it", async ({
  sandbox,
}) => {
  const [first, second] = (await sandbox.ports(2)) as [number, number];
  const cut = (port: number) =>
    sandbox.raftLite("chaos", ["chaos", "cut", "B", "--url", `127.0.0.1:${port}`]);
  await dev(sandbox, first, sandbox.folder("first"), { RAFT_CHAOS: "0" }).line(NODES);
  const place = `--ip 127.0.0.1 --port ${second} --inspector-port 0 --persist-to '${sandbox.folder("second")}'`;
  await (await followAdvice(sandbox, cut(first), place)).line(/Ready on/);
  await until("the fault", async () => (await cut(second).ended()).code === 0);
});

test("`npx wrangler dev` opens the state that release 0.9 left, and serves a write on three nodes", async ({
  sandbox,
}) => {
  // The folder .wrangler/state of release 0.9 with its own wrangler, after writing old=9 to the cluster and to a group.
  const fixture = new URL("../compat/released-data/wrangler-state-0.9.tar.br", import.meta.url);
  const state = sandbox.folder("state");
  execFileSync("tar", ["-x", "-C", state], { input: brotliDecompressSync(readFileSync(fixture)) });
  const [port] = await sandbox.ports(1);
  const place = ["--ip", "127.0.0.1", "--port", String(port), "--inspector-port", "0", "--persist-to", state];
  const options = { cwd: CHECKOUT, env: { ...process.env, ...OFFLINE } };
  await sandbox.run("wrangler dev", "npx", ["wrangler", "dev", ...place], options).line(/Ready on/);
  const url = `http://127.0.0.1:${port}`;
  expect((await post(`${url}/command?timeout=30s`, { cmd: "SET x=5" })).status).toBe(200);
  const read = async (base: string, key: string) =>
    (await call(`${url}/${base}/v1/kv/${key}?raw&timeout=30s`)).text;
  for (const id of "ABC")
    expect([await read(id, "old"), await read(id, "x"), await read(`g/room/${id}`, "old")]).toEqual([
      "9",
      "5",
      "9",
    ]);
});

describe.skipIf(!existsSync("/proc/self/stat"))("stopping `npm run dev`", () => {
  test.for([
    ["SIGINT", "itself"],
    ["SIGTERM", "itself"],
    ["SIGKILL", "itself"],
    ["SIGKILL", "wrangler"],
  ] as const)(
    "`npm run dev` leaves no process behind and unlocks its state directory after %s is sent to %s",
    async ([signal, whom], { sandbox }) => {
      const [port] = (await sandbox.ports(1)) as [number];
      const state = sandbox.folder("state");
      const run = dev(sandbox, port, state);
      await run.line(NODES);
      expect(sandbox.descendants.pids().length).toBeGreaterThan(3);
      if (whom === "itself") run.signal(signal);
      else {
        const isWrangler = (pid: number) =>
          readFileSync(`/proc/${pid}/cmdline`, "utf8").includes("wrangler-dist/cli");
        process.kill(sandbox.descendants.pids().find(isWrangler)!, signal);
      }
      const { code } = await run.ended();
      if (signal !== "SIGKILL") expect(code).toBe(0);
      await until("nothing is left of it", () => sandbox.descendants.pids().length === 0);
      await dev(sandbox, port, state).line(NODES);
    },
  );
});

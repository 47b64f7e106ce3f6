import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { expect } from "vitest";
import { startCluster } from "../../support/process/cluster-page.ts";
import { hasTool } from "../../support/process/find-tool.ts";
import { call } from "../../support/process/http.ts";
import { CHECKOUT, NODE, test } from "../../support/process/sandbox-test.ts";
import { until } from "../../support/until.ts";

const REREADS = /SIGHUP: rereads/;

test("without a terminal a node rereads its files at SIGHUP, and keeps running", async ({ sandbox }) => {
  const [port] = await sandbox.ports(1);
  const variables = { RAFT_ID: "A", RAFT_HOST: "127.0.0.1", RAFT_PORT: `${port}`, RAFT_TOKEN_FILE: "token" };
  writeFileSync(join(sandbox.directory, "token"), "old \r\n");
  // Disable the node's once-a-second reload, so that only SIGHUP can load the new token.
  const noIntervals = "data:text/javascript,globalThis.setInterval=()=>setTimeout(()=>{})";
  const node = sandbox.run("A", NODE, ["--import", noIntervals, join(CHECKOUT, "bin/raft-lite.js"), "node"], {
    env: { ...process.env, ...variables },
  });
  const statusWith = async (token: string) =>
    (await call(`http://127.0.0.1:${port}/v1/kv/x`, { headers: { authorization: `Bearer ${token}` } }))
      .status;
  await until("it serves", async () => (await statusWith("old")) === 404);
  writeFileSync(join(sandbox.directory, "token"), "new");
  node.signal("SIGHUP");
  await node.line(REREADS);
  await node.line(/Reloaded token/);
  expect([await statusWith("old"), await statusWith("new")]).toEqual([401, 404]);
  node.signal("SIGTERM");
  expect(await node.ended()).toEqual({ code: 0, signal: null });
});

test("a cluster of `raft-lite start` survives a logout under nohup", async ({ sandbox }) => {
  const { running, urls } = await startCluster(sandbox, 1);
  running.signalGroup("SIGHUP");
  await running.line(REREADS);
  expect((await call(`${urls[0]}/v1/kv/x`, { method: "PUT", body: "1" })).status).toBe(200);
  expect(running.ending).toBeNull();
});

test.runIf(process.platform === "linux")(
  "a node started by npx survives SIGHUP, although npx itself exits",
  async ({ sandbox }) => {
    const [port] = await sandbox.ports(1);
    const flags = [
      "--id",
      "A",
      "--host",
      "127.0.0.1",
      "--port",
      `${port}`,
      "--data-dir",
      sandbox.folder("A"),
    ];
    const npx = sandbox.run("npx", "npx", ["raft-lite", "node", ...flags], { cwd: CHECKOUT });
    await npx.line(/Became Leader/);
    npx.signalGroup("SIGHUP");
    await npx.line(REREADS);
    // Wait two seconds, so that the launcher notices that npm has exited. It checks ten times a second.
    const blocked = await call(`http://127.0.0.1:${port}/v1/kv/x?index=1&wait=2s`);
    expect([blocked.status, (await call(`http://127.0.0.1:${port}/health`)).status]).toEqual([404, 200]);
  },
);

test.runIf(hasTool("script", ["--version"]))(
  "a node on a terminal stops when the terminal is closed",
  async ({ sandbox }) => {
    const [port] = await sandbox.ports(1);
    const words = `node --id A --host 127.0.0.1 --port ${port} --data-dir ${sandbox.folder("A")}`;
    const line = `exec ${NODE} bin/raft-lite.js ${words}`;
    const terminal = sandbox.run("script", "script", ["-qec", line, "/dev/null"], { cwd: CHECKOUT });
    await terminal.line(/Became Leader/);
    terminal.signal("SIGKILL");
    const isGone = () => call(`http://127.0.0.1:${port}/status`).then(() => false, Boolean);
    await until("the node has stopped", isGone);
  },
);

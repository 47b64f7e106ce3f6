import { writeFileSync } from "node:fs";
import { connect } from "node:net";
import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { expect } from "vitest";
import { askForChannel } from "../../ec2-node/http/raw-channel.ts";
import { Cluster } from "../../support/process/cluster.ts";
import { call } from "../../support/process/http.ts";
import type { Launcher } from "../../support/process/node.ts";
import { ProcessNode } from "../../support/process/node.ts";
import { test } from "../../support/process/sandbox-test.ts";
import { LONG_TIMINGS } from "../../support/process/timings.ts";
import { BUN, DENO, installWith } from "./other-runtimes.ts";

/** A node judges its busy time in periods of 5 s. */
const IDLE_MS = 5500;

const NODE = `
import { parseArgs } from "node:util";
import { startNode } from "raft-lite/node-host";
const { id, port, peers } = parseArgs({
  options: { id: { type: "string" }, port: { type: "string" }, peers: { type: "string" } },
  strict: false,
}).values;
await startNode({
  id,
  port: Number(port),
  dataDir: id,
  peers: peers.split(","),
  timings: ${JSON.stringify(LONG_TIMINGS)},
  log: console.log,
});`;

/**
 * Puts a key, and prints the sizes of both keys. A value needs several slices of a peer's send window. Meanwhile, more watches
 * are open than Bun's `fetch` allows.
 */
const CLIENT = `
import { createClient } from "raft-lite/client/node";
const [key, ...nodes] = process.argv.slice(2);
const client = createClient({ nodes, timeoutMs: 30_000 });
const watches = Array.from({ length: 300 }, () => client.watch(\`watched/\${key}\`));
await Promise.all(watches.map((watch) => watch.next()));
const changes = watches.map((watch) => watch.next().then(() => watch.return()));
await client.put(key, "x".repeat(200_000));
await client.put(\`watched/\${key}\`, "1");
await Promise.all(changes);
for (const name of ["before", "after"]) console.log(name, String((await client.get(name))?.text().length));`;

test.for([DENO, BUN])(
  "under $name, three nodes idle without a warning, and keep their data through the leader's crash",
  async (runtime, { sandbox }) => {
    const project = sandbox.folder("project");
    const runScript = installWith(runtime, sandbox, project);
    writeFileSync(join(project, "node.mjs"), NODE);
    writeFileSync(join(project, "client.mjs"), CLIENT);
    const launcher: Launcher = {
      directory: project,
      raftLite: (name, args) => runScript(name, ["node.mjs", ...args]),
    };
    const ports = await sandbox.ports(3);
    const urls = ports.map((port) => `http://127.0.0.1:${port}`);
    const cluster = new Cluster(
      ports.map(
        (port, at) => new ProcessNode(launcher, { id: "ABC"[at]!, port, words: ["--peers", urls.join()] }),
      ),
    );
    const put = async (key: string) => {
      const client = runScript("client", ["client.mjs", key, ...urls]);
      expect(await client.ended()).toEqual({ code: 0, signal: null });
      return client.lines;
    };

    cluster.start();
    const leader = await cluster.leader();
    const { term } = await leader.status();
    expect(await put("before")).toEqual(["before 200000", "after undefined"]);
    expect((await askForChannel(leader.port)).status).toBe(101);
    const { commitIndex } = await leader.status();
    const socket = connect(leader.port, "127.0.0.1").setEncoding("latin1");
    let received = "";
    socket.on("data", (chunk) => (received += chunk));
    socket.write("PUT /v1/kv/once HTTP/1.1\r\nhost: 127.0.0.1\r\ncontent-length: 1\r\n\r\n1");
    await sleep(IDLE_MS);
    socket.destroy();
    expect(received.match(/HTTP\/1\.1 \d+/g), "the responses to one request").toEqual(["HTTP/1.1 200"]);
    expect(await leader.status()).toMatchObject({ commitIndex: commitIndex + 1 });
    for (const { url } of cluster.nodes)
      expect(JSON.parse((await call(`${url}/health`)).text)).not.toHaveProperty("warning");
    expect(await leader.status()).toMatchObject({ state: "Leader", term });

    await leader.kill();
    await cluster.leader();
    expect(await put("after")).toEqual(["before 200000", "after 200000"]);
    leader.start();
    await cluster.converged();
    expect(cluster.nodes.flatMap(({ lines }) => lines).join("\n")).not.toMatch(/short of CPU|stalled|NaN/);
  },
);

import { chmodSync, existsSync, readdirSync, writeFileSync } from "node:fs";
import { createServer } from "node:net";
import { join } from "node:path";
import { describe, expect } from "vitest";
import type { ProcessNode } from "../../support/process/node.ts";
import type { Running } from "../../support/process/running.ts";
import type { Sandbox } from "../../support/process/sandbox-test.ts";
import { test } from "../../support/process/sandbox-test.ts";

/** A node that cannot start says why in one line, and does not disturb nodes that already run. */
async function expectOneLine(running: Running, line: RegExp): Promise<void> {
  expect(await running.ended()).toEqual({ code: 1, signal: null });
  expect(running.stderr).toMatch(/^raft-lite: [^\n]*\n$/);
  expect(running.stderr).toMatch(line);
  expect(running.stdout).toBe("");
}

async function runningNode(sandbox: Sandbox): Promise<ProcessNode> {
  const cluster = await sandbox.cluster("A");
  const [node] = cluster.nodes as [ProcessNode];
  node.start();
  await node.commandWithRetry("SET x=5");
  return node;
}

describe.concurrent("a port in use", () => {
  test("a node fails with one line if another node uses its port", async ({ sandbox }) => {
    const node = await runningNode(sandbox);
    const second = sandbox.raftLite("B", ["node", "--id", "B", "--port", String(node.port)]);
    await expectOneLine(second, new RegExp(`port ${node.port} is in use: .*--port`));
    expect(await node.get("x")).toBe("5");
  });

  test("`raft-lite node` and `raft-lite start` fail with a one-line error if another program uses their port", async ({
    sandbox,
  }) => {
    const [first, second] = (await sandbox.ports(3)) as [number, number, number];
    const server = createServer().listen({ host: "127.0.0.1", port: second });
    sandbox.atEnd(() => server.close());
    await expectOneLine(sandbox.raftLite("A", ["node", "--id", "A", "--port", String(second)]), /is in use/);
    const start = sandbox.raftLite("start", ["start", "--port", String(first)]);
    await expectOneLine(start, new RegExp(`port ${second} is in use; .*--port`));
  });
});

describe.concurrent("a data directory", () => {
  test("a node fails with one line if a running node uses its data directory", async ({ sandbox }) => {
    const node = await runningNode(sandbox);
    const [port] = await sandbox.ports(1);
    const args = ["node", "--id", "A", "--port", String(port), "--data-dir", node.dataDirectory];
    await expectOneLine(
      sandbox.raftLite("A again", args),
      new RegExp(`^raft-lite: Data directory .* is in use by process ${node.process.pid}\\. .*--data-dir`),
    );
    await node.commandWithRetry("SET x=6");
    expect(await node.get("x")).toBe("6");
  });

  test("a node fails with one line if the data directory belongs to another id", async ({ sandbox }) => {
    const node = await runningNode(sandbox);
    await node.kill();
    const args = ["node", "--id", "B", "--port", String(node.port), "--data-dir", node.dataDirectory];
    await expectOneLine(sandbox.raftLite("B", args), /This data belongs to node A, not to node B\. .*--id A/);
    node.start();
    expect(await node.commandWithRetry("GET x")).toMatchObject({ result: "5" });
  });

  test("a node fails with one line if its data directory is a file", async ({ sandbox }) => {
    const file = join(sandbox.directory, "file");
    writeFileSync(file, "");
    const [port] = await sandbox.ports(1);
    for (const directory of [file, join(file, "below")]) {
      const args = ["node", "--id", "A", "--port", String(port), "--data-dir", directory];
      await expectOneLine(sandbox.raftLite("A", args), /--data-dir/);
    }
  });

  test("a node fails with one line if its database file is not a valid database", async ({ sandbox }) => {
    const node = await runningNode(sandbox);
    await node.kill();
    for (const entry of readdirSync(node.dataDirectory, { withFileTypes: true })) {
      if (!entry.isFile()) continue;
      writeFileSync(join(node.dataDirectory, entry.name), "something else entirely\n".repeat(1000));
    }
    const again = node.start();
    await expectOneLine(again, /is damaged|created by another program/);
  });

  // Root may read everything, so the test runs the node as another user.
  const isRoot = process.getuid?.() === 0;
  test("a node fails with one line if the user may not read its data directory", async ({ sandbox }) => {
    chmodSync(sandbox.directory, 0o755);
    const directory = sandbox.folder("private");
    chmodSync(directory, isRoot ? 0o700 : 0o000);
    const [port] = await sandbox.ports(1);
    const args = ["node", "--id", "A", "--port", String(port), "--data-dir"];
    const options = isRoot ? { uid: 65_534 } : {};
    await expectOneLine(
      sandbox.raftLite("A", [...args, directory], options),
      /private cannot be used: .*--data-dir/,
    );
    await expectOneLine(
      sandbox.raftLite("A", [...args, join(directory, "A")], options),
      /cannot be used: .*--data-dir/,
    );
  });
});

describe.concurrent("an invalid node id", () => {
  test.for(["../x", "..", "a/b", "", "a b", "status", "x".repeat(33), "\u001b[2J"])(
    "the node id %j is a usage error",
    async (id, { sandbox }) => {
      const [port] = await sandbox.ports(1);
      const cwd = sandbox.folder("here");
      const node = sandbox.raftLite("node", ["node", "--id", id, "--port", String(port)], { cwd });
      expect(await node.ended()).toEqual({ code: 2, signal: null });
      const [line, usage] = node.stderr.split("\n");
      expect(line).toMatch(
        /^raft-lite: --id: ".*" (must be 1 to 32 characters from|is reserved as a route name)/,
      );
      expect(usage).toMatch(/^Run '.* node --help' for usage\.$/);
      expect(node.stderr).not.toContain("\u001b");
      expect([readdirSync(cwd), existsSync(join(sandbox.directory, "x"))]).toEqual([[], false]);
    },
  );
});

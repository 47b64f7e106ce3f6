import { readdirSync } from "node:fs";
import { createServer } from "node:http";
import type { AddressInfo } from "node:net";
import { join } from "node:path";
import { expect } from "vitest";
import type { Cluster } from "../../support/process/cluster.ts";
import { call, post } from "../../support/process/http.ts";
import type { ProcessNode } from "../../support/process/node.ts";
import type { Sandbox } from "../../support/process/sandbox-test.ts";
import { test } from "../../support/process/sandbox-test.ts";
import { Writers } from "../../support/process/writers.ts";
import { until } from "../../support/until.ts";

const KEYS = Array.from({ length: 500 }, (_, at) => `all/${at}`);
const SUMMARY = /^\S+: (\d+) keys, (\d+) bytes, index (\d+), term (\d+)\n$/;

interface Row {
  readonly Key: string;
  readonly Value: string;
}

async function rowsOf(node: ProcessNode): Promise<Row[]> {
  const { text } = await call(`${node.url}/v1/kv/?recurse`);
  return JSON.parse(text) as Row[];
}

/** Runs a command that succeeds; resolves with what it printed. */
async function succeeds(sandbox: Sandbox, ...args: string[]): Promise<string> {
  const running = sandbox.raftLite(args[0]!, args);
  expect(await running.ended(), running.stderr).toEqual({ code: 0, signal: null });
  return running.stdout;
}

/** Runs `backup`, and returns the key count, byte count, index and term that it prints. */
async function backUp(sandbox: Sandbox, file: string, ...from: string[]): Promise<number[]> {
  const printed = await succeeds(sandbox, "backup", file, ...from);
  const [, ...numbers] = SUMMARY.exec(printed) ?? [];
  expect(numbers, printed).toHaveLength(4);
  return numbers.map(Number);
}

/** Restores a backup file, and starts the node with the shell command that `restore` prints last. */
async function restored(sandbox: Sandbox, file: string, id: string): Promise<ProcessNode> {
  const [port] = await sandbox.ports(1);
  const node = sandbox.node({ id, port: port!, words: [], cwd: sandbox.folder("new") });
  const to = ["--data-dir", node.dataDirectory, "--id", id, "--port", String(port)];
  const printed = await succeeds(sandbox, "restore", file, ...to);
  expect(printed).toContain(` node --id ${id} --port ${port} --data-dir ${node.dataDirectory}\n`);
  node.start();
  await node.started();
  return node;
}

/** Writes a rising number into all keys at once, until told to stop. */
function count({ nodes }: Cluster): { last: number; stop(): Promise<void> } {
  let isOver = false;
  const counter = { last: 0, stop: () => Promise.resolve() };
  const run = (async () => {
    for (let next = 1; !isOver; next++) {
      const ops = KEYS.map((key) => ({ put: key, value: String(next) }));
      const { status } = await post(`${nodes[next % 3]!.url}/v1/kv`, { atomic: true, ops });
      if (status === 200) counter.last = next;
    }
  })();
  counter.stop = () => {
    isOver = true;
    return run;
  };
  return counter;
}

test("a backup of a cluster under load restores a consistent point in time", async ({ sandbox }) => {
  const cluster = await sandbox.cluster("ABC");
  cluster.start();
  const follower = await cluster.follower();
  const writers = new Writers(cluster);
  const counter = count(cluster);
  await writers.more(300);
  const file = join(sandbox.directory, "loaded.backup");
  const [before, acknowledged] = [counter.last, writers.acknowledged.length];
  const [keys, , index] = await backUp(sandbox, file, "--url", follower.url);
  const after = counter.last;
  await Promise.all([writers.stop(), counter.stop()]);

  const node = await restored(sandbox, file, "N");
  const rows = await rowsOf(node);
  expect(rows).toHaveLength(keys!);
  const counted = rows.filter(({ Key }) => Key.startsWith("all/"));
  expect(counted).toHaveLength(KEYS.length);
  const values = new Set(counted.map(({ Value }) => Number(atob(Value))));
  expect(values.size).toBe(1);
  expect([...values][0]).toBeGreaterThanOrEqual(before);
  expect([...values][0]).toBeLessThanOrEqual(after + 1);
  const found = new Set(rows.map(({ Key }) => Key));
  const written = writers.acknowledged.slice(0, acknowledged).map((cmd) => /SET (\w+)=/.exec(cmd)![1]!);
  expect(written.filter((key) => !found.has(key))).toEqual([]);

  // Simulate a watcher from the old cluster, whose index advanced beyond the backup. Its blocking read must return at once.
  const { headers } = await call(`${node.url}/v1/kv/all/0?index=${index! + 5}&wait=1m`, { timeoutMs: 5000 });
  expect(Number(headers["x-consul-index"])).toBeGreaterThan(index! + 2 ** 32);
  await node.commandWithRetry("SET x=5");
  expect(await node.get("x")).toBe("5");
});

test("after two of five nodes are lost, the most up-to-date survivor has every acknowledged write", async ({
  sandbox,
}) => {
  const cluster = await sandbox.cluster("ABCDE");
  cluster.start();
  await cluster.leader();
  const writers = new Writers(cluster);
  await writers.more(500);
  await Promise.all(cluster.nodes.map((node) => node.kill()));
  await writers.stop();
  const survivors = cluster.nodes.slice(0, 3);
  const backups: { file: string; index: number; term: number }[] = [];
  for (const { id, dataDirectory } of survivors) {
    const file = join(sandbox.directory, `${id}.backup`);
    const [, , index, term] = await backUp(sandbox, file, "--data-dir", dataDirectory);
    backups.push({ file, index: index!, term: term! });
  }
  const [best] = backups.sort((a, b) => b.term - a.term || b.index - a.index);
  const node = await restored(sandbox, best!.file, "A");
  const found = new Set((await rowsOf(node)).map(({ Key }) => Key));
  const written = writers.acknowledged.map((cmd) => /SET (\w+)=/.exec(cmd)![1]!);
  expect(written.length).toBeGreaterThanOrEqual(500);
  expect(written.filter((key) => !found.has(key))).toEqual([]);
});

test("CTRL+C during a backup leaves no partial file", async ({ sandbox }) => {
  const server = createServer((_request, response) => void response.write("x".repeat(1000)));
  sandbox.atEnd(() => server.close().closeAllConnections());
  await new Promise<void>((resolve) => server.listen(0, "127.0.0.1", resolve));
  const { port } = server.address() as AddressInfo;
  const folder = sandbox.folder("backups");
  const args = ["backup", "one", "--url", `http://127.0.0.1:${port}`];
  const running = sandbox.raftLite("backup", args, { cwd: folder });
  await until("it writes", () => readdirSync(folder).length > 0);
  expect(readdirSync(folder)).toEqual(["one.unfinished"]);
  running.signal("SIGINT");
  expect(await running.ended()).toEqual({ code: 1, signal: null });
  expect(readdirSync(folder)).toEqual([]);
});

import { cpSync, mkdirSync, renameSync, rmSync, symlinkSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { afterEach, beforeEach, describe, expect, vi } from "vitest";
import { restoreDirectory } from "../../../cli/backup/restore-directory.ts";
import { openNodeStorage } from "../../../ec2-node/disk/storage.ts";
import { startNode } from "../../../ec2-node/start-node.ts";
import { test } from "../../support/process/sandbox-test.ts";
import { until } from "../../support/until.ts";

beforeEach(() => void vi.useFakeTimers({ toFake: ["setInterval", "clearInterval"] }));
afterEach(() => void vi.useRealTimers());

const remove = (path: string) => rmSync(path, { recursive: true });

/** Moves a directory aside, and puts a copy in its place. */
function replace(directory: string): void {
  renameSync(directory, `${directory}.old`);
  cpSync(`${directory}.old`, directory, { recursive: true });
}

/** Hides the database for two checks. */
function hideBriefly(directory: string): void {
  renameSync(join(directory, "raft.sqlite"), join(directory, "hidden"));
  vi.advanceTimersByTime(2000);
  renameSync(join(directory, "hidden"), join(directory, "raft.sqlite"));
}

/** Makes every `stat` below the directory fail with ELOOP. */
function breakPath(directory: string): void {
  renameSync(directory, `${directory}.old`);
  symlinkSync(directory, directory);
}

// Windows cannot delete or move a database that is open.
describe.skipIf(process.platform === "win32")("files that change under a running node", () => {
  test.for<[string, boolean, (directory: string) => void]>([
    ["a deleted directory", true, remove],
    ["a deleted database", true, (directory) => remove(join(directory, "raft.sqlite"))],
    ["a deleted write-ahead log", true, (directory) => remove(join(directory, "raft.sqlite-wal"))],
    ["a deletion on NFS", true, (at) => renameSync(join(at, "raft.sqlite"), join(at, ".nfs0001"))],
    ["a replaced directory", true, replace],
    ["a moved directory", false, (directory) => renameSync(directory, `${directory}.new`)],
    ["a removed link to the directory", false, (directory) => rmSync(`${directory}.link`)],
    ["a name that is missing briefly", false, hideBriefly],
    ["a failing stat", false, breakPath],
  ])("%s counts as deleted: %s", async ([, isDeleted, change], { sandbox }) => {
    const directory = join(sandbox.directory, "A");
    mkdirSync(directory);
    symlinkSync(directory, `${directory}.link`);
    const storage = openNodeStorage(`${directory}.link`);
    const onDeleted = vi.fn();
    storage.watchFiles(onDeleted);
    change(directory);
    vi.advanceTimersByTime(5000);
    expect([storage.isDeleted, onDeleted.mock.calls.length]).toEqual([isDeleted, isDeleted ? 1 : 0]);
    await storage.close();
  });

  const ADVICE = /was deleted .* Take a backup of it before a restart.*GET \/v1\/backup\?stale/;
  /** Waits for the node's own deletion. Its /health may also mention that of a peer. */
  const unhealthy = (url: string) =>
    until("/health reports the deletion", async () => {
      const { node, reason } = (await (await fetch(`${url}/health`)).json()) as Record<string, string>;
      return reason?.startsWith(`node ${node} is excluded`) && ADVICE.test(reason);
    });

  test("a single node refuses writes, and its backup restores", { tags: "long" }, async ({ sandbox }) => {
    const lines: string[] = [];
    const dataDir = join(sandbox.directory, "A");
    await using node = await startNode({ id: "A", port: 0, dataDir, log: (line) => lines.push(line) });
    await node.execute("SET x=1");
    remove(dataDir);
    vi.advanceTimersByTime(5000);
    await unhealthy(node.url);
    await expect(node.execute("SET x=2")).rejects.toThrow(ADVICE);
    expect(lines.filter((line) => ADVICE.test(line))).toHaveLength(1);

    const file = join(sandbox.directory, "backup");
    writeFileSync(file, await (await fetch(`${node.url}/v1/backup?stale`)).bytes());
    await node.stop();
    await restoreDirectory(file, { directory: dataDir, id: "A", address: node.url });
    await using restored = await startNode({ id: "A", port: node.port, dataDir });
    expect(await (await fetch(`${restored.url}/v1/kv/x?raw`)).text()).toBe("1");
  });

  test("a node that lost only its write-ahead log serves after a clean stop", { tags: "long" }, async ({
    sandbox,
  }) => {
    const options = { id: "A", port: 0, dataDir: join(sandbox.directory, "A") };
    await using node = await startNode(options);
    await node.execute("SET x=1");
    remove(join(options.dataDir, "raft.sqlite-wal"));
    vi.advanceTimersByTime(5000);
    await unhealthy(node.url);
    await node.stop();
    await using again = await startNode(options);
    expect(await (await fetch(`${again.url}/v1/kv/x?raw`)).text()).toBe("1");
  });

  test("a leader is succeeded, and a follower stops counting toward the majority", { tags: "long" }, async ({
    sandbox,
  }) => {
    const ports = await sandbox.ports(3);
    const start = (id: string, at: number) => {
      const peers = ports.filter((port) => port !== ports[at]).map((port) => `127.0.0.1:${port}`);
      return startNode({ id, port: ports[at]!, peers, dataDir: join(sandbox.directory, id) });
    };
    await using a = await start("A", 0);
    await using b = await start("B", 1);
    await using c = await start("C", 2);
    const nodes = new Map(Object.entries({ A: a, B: b, C: c }));
    const write = async (id: string) => {
      const reply = await fetch(`${nodes.get(id)!.url}/command?timeout=2s`, {
        method: "POST",
        body: '{"cmd":"SET x=1"}',
      });
      return (await reply.json()) as { ok?: boolean; leader: string };
    };
    const leaderAt = (id: string) => until("a write", () => write(id).then(({ ok, leader }) => ok && leader));
    const lose = async (id: string) => {
      remove(join(sandbox.directory, id));
      vi.advanceTimersByTime(5000);
      await unhealthy(nodes.get(id)!.url);
      nodes.delete(id);
    };
    await lose(await leaderAt("A"));
    const successor = await leaderAt([...nodes.keys()][0]!);
    await lose([...nodes.keys()].find((id) => id !== successor)!);
    expect((await write(successor)).ok).not.toBe(true);
  });
});

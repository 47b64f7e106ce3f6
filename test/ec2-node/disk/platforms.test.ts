import fs from "node:fs";
import { syncBuiltinESMExports } from "node:module";
import { basename } from "node:path";
import { DatabaseSync } from "node:sqlite";
import { expect, onTestFinished, test, vi } from "vitest";
import { diskSpace } from "../../../ec2-node/disk/disk-space.ts";
import type { NodeStorage } from "../../../ec2-node/disk/storage.ts";
import { openNodeStorage } from "../../../ec2-node/disk/storage.ts";
import type { FileSyncs } from "../../../ec2-node/disk/write-ahead-log.ts";
import { withDirectory } from "../../shared/storage/support.ts";

function withStorage(check: (storage: NodeStorage) => void): Promise<void> {
  return withDirectory(async (directory) => {
    const storage = openNodeStorage(directory);
    try {
      check(storage);
    } finally {
      await storage.close();
    }
  });
}

test("SQLite runs with fullfsync, so that its syncs are durable on macOS", () => {
  const exec = vi.spyOn(DatabaseSync.prototype, "exec");
  return withStorage(() => {
    const database = exec.mock.contexts[0] as DatabaseSync;
    expect(database.prepare("PRAGMA fullfsync").get()).toEqual({ fullfsync: 1 });
  });
});

test.each([
  ["frsize, as on Docker Desktop's mounts", { bsize: 1 << 20, frsize: 4096 }],
  ["bsize, where Node gives no frsize", { bsize: 4096 }],
])("free disk space is computed with the statfs block size %s", (_, sizes) =>
  withStorage((storage) => {
    const stats = { blocks: 1000, bavail: 10, ...sizes };
    const statfs = vi.spyOn(fs, "statfsSync").mockReturnValue(stats as fs.StatsFs);
    syncBuiltinESMExports();
    onTestFinished(() => {
      statfs.mockRestore();
      syncBuiltinESMExports();
    });
    expect(diskSpace(storage, null).quota).toBe(4_096_000);
  }),
);

test("under Deno, a checkpoint avoids an asynchronous fsync of the database, which would release SQLite's lock", () =>
  withDirectory(async (directory) => {
    Object.assign(process.versions, { deno: "2.9.6" });
    onTestFinished(() => void Reflect.deleteProperty(process.versions, "deno"));
    vi.resetModules();
    const underDeno = await import("../../../ec2-node/disk/storage.ts");
    const synced: string[] = [];
    const files: FileSyncs = {
      fdatasync: async ({ path }) => void synced.push(basename(path)),
      fdatasyncNow: ({ path }) => void synced.push(`${basename(path)} now`),
      rewrite: () => undefined,
    };
    const storage = underDeno.openNodeStorage(directory, { files, walLimitBytes: 20_000 });
    synced.length = 0;
    storage.sql.exec("CREATE TABLE t AS SELECT zeroblob(100000)");
    await storage.close();
    expect(synced).toEqual(["raft.sqlite-wal", "raft.sqlite now", "raft.sqlite-wal now"]);
  }));

import { spawnSync } from "node:child_process";
import { once } from "node:events";
import fs, { cpSync, mkdirSync, readFileSync, symlinkSync } from "node:fs";
import { syncBuiltinESMExports } from "node:module";
import { join, relative } from "node:path";
import { PassThrough } from "node:stream";
import { fileURLToPath } from "node:url";
import { Worker } from "node:worker_threads";
import { describe, expect, it, onTestFinished, vi } from "vitest";
import { restoreDirectory } from "../../../cli/backup/restore-directory.ts";
import { backUpDirectory } from "../../../cli/backup/stopped-node.ts";
import { lockDirectory } from "../../../ec2-node/disk/directory-lock.ts";
import type { NodeStorage } from "../../../ec2-node/disk/storage.ts";
import { openNodeStorage } from "../../../ec2-node/disk/storage.ts";
import { SHORT_WAL, withDirectory } from "../../shared/storage/support.ts";
import { until } from "../../support/until.ts";

const OPENER = fileURLToPath(new URL("./opener-process.ts", import.meta.url));
const IN_USE = expect.objectContaining({ code: "directory-in-use" });
const IS_LINUX = process.platform === "linux";

/** Opens and closes the directory in a child process, and returns the child's output. Blocks this process meanwhile. */
function openElsewhere(directory: string, how: "today" | "earlier", env = process.env): string {
  return spawnSync(process.execPath, [OPENER, directory, how], { encoding: "utf8", env }).stdout.trim();
}

function hasPosixLock(directory: string): boolean {
  const { ino } = fs.statSync(join(directory, "raft.sqlite"));
  return new RegExp(`POSIX .* ${process.pid} \\S+:${ino} `).test(readFileSync("/proc/locks", "utf8"));
}

function rowsIn(storage: NodeStorage): unknown {
  return storage.sql.exec("SELECT count(*) AS n FROM t").one().n;
}

/** Runs `work` in the same tick in which the process has copied the directory of its open storage. */
function afterCopy(work: (directory: string, storage: NodeStorage, root: string) => Promise<void> | void) {
  return withDirectory(async (root) => {
    // The directory's path is deliberately longer than the limit for a Unix socket's path.
    const directory = join(root, "d".repeat(150));
    const storage = openNodeStorage(directory, SHORT_WAL);
    storage.keepPosixLock();
    try {
      storage.sql.exec("CREATE TABLE t (v); INSERT INTO t VALUES (1)");
      await storage.sync();
      cpSync(directory, join(root, "copy"), { recursive: true });
      await work(directory, storage, root);
    } finally {
      await storage.close().catch(() => undefined);
    }
  });
}

describe("the lock on a data directory after the locking process copies the files", () => {
  it(
    "a data directory stays locked, also via a symlink or relative path, after the locking process copies its files",
    { tags: "long" },
    () =>
      afterCopy(async (directory, storage, root) => {
        symlinkSync(directory, join(root, "link"), "junction");
        for (const path of [directory, join(root, "link"), relative(".", directory)])
          expect(openElsewhere(path, "today"), path).toBe("directory-in-use");
        await storage.close();
        expect(openElsewhere(directory, "today")).toBe("opened");
      }),
  );

  it("a copy of an open data directory is complete and unlocked", () =>
    afterCopy(async (_directory, _storage, root) => {
      const copy = openNodeStorage(join(root, "copy"));
      expect(rowsIn(copy)).toBe(1);
      await copy.close();
    }));

  it(
    "worker threads and backups are still locked out of a data directory after the locking process copies its files",
    { tags: "long" },
    () =>
      afterCopy(async (directory, _storage, root) => {
        const worker = new Worker(OPENER, { argv: [directory, "today"], stdout: true });
        expect(String(await once(worker.stdout, "data")).trim()).toBe("directory-in-use");
        await expect(backUpDirectory(join(root, "backup"), directory, {} as never)).rejects.toThrow(IN_USE);
      }),
  );
});

describe.runIf(IS_LINUX)("on Linux", () => {
  it("the directory lock also excludes a process that has no flock executable", { tags: "long" }, () =>
    afterCopy((directory) => {
      expect(openElsewhere(directory, "today", { PATH: directory })).toBe("directory-in-use");
    }),
  );

  it("the lock is flock(2), which does not depend on a network namespace", { tags: "long" }, () =>
    afterCopy(async (directory, storage) => {
      const tryLock = () => spawnSync("flock", ["-n", directory, "true"]).status;
      expect(tryLock()).toBe(1);
      await storage.close();
      expect(tryLock()).toBe(0);
      const held = spawnSync("flock", [directory, process.execPath, OPENER, directory, "today"]);
      expect(String(held.stdout).trim()).toBe("directory-in-use");
    }),
  );

  it(
    "copying the data files drops SQLite's POSIX lock, so the storage retakes it to keep out a process that has no other lock",
    { tags: "long" },
    () =>
      afterCopy(async (directory, storage, root) => {
        let rows = 1;
        for (let round = 0; round < 4; round++) {
          expect(hasPosixLock(directory)).toBe(false);
          let isWriting = round > 0;
          const write = async () => {
            for (; isWriting; await storage.sync()) {
              storage.sql.exec("INSERT INTO t VALUES (zeroblob(3000))");
              rows++;
            }
          };
          const writers = Promise.all([write(), write()]);
          await until("SQLite's lock", () => hasPosixLock(directory)).finally(() => {
            isWriting = false;
          });
          await writers;
          expect(openElsewhere(directory, "earlier")).toBe("refused");
          storage.sql.exec("INSERT INTO t VALUES (2)");
          rows++;
          await storage.sync();
          // The copy is what kill -9 would leave.
          cpSync(directory, join(root, `copy-${round}`), { recursive: true });
          const copy = openNodeStorage(join(root, `copy-${round}`));
          expect(rowsIn(copy)).toBe(rows);
          await copy.close();
          readFileSync(join(directory, "raft.sqlite"));
        }
      }),
  );

  it.each([
    ["a write", async (storage: NodeStorage) => storage.sql.exec("INSERT INTO t VALUES (2)")],
    ["closing", (storage: NodeStorage) => storage.close()],
    [
      "retaking the lock",
      async (storage: NodeStorage) => {
        await vi.waitFor(() => expect(() => rowsIn(storage)).toThrow(), { timeout: 10_000 });
        await storage.sync();
      },
    ],
  ])(
    "%s fails and changes nothing if an earlier release opened the directory while SQLite's lock was lost",
    { tags: "long" },
    (_, step) =>
      afterCopy(async (directory, storage) => {
        expect(openElsewhere(directory, "earlier")).toBe("opened");
        // Block for longer than the interval between lock checks, in case the child process finished sooner.
        Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, 110);
        const before = readFileSync(join(directory, "raft.sqlite"));
        await expect(step(storage)).rejects.toThrow(IN_USE);
        expect(readFileSync(join(directory, "raft.sqlite")).equals(before)).toBe(true);
      }),
  );

  it("a restore locks the data directory while it runs", { tags: "long" }, () =>
    withDirectory(async (root) => {
      const directory = join(root, "new");
      const stream = new PassThrough();
      const target = { directory, id: "A", address: "http://127.0.0.1:1" };
      const restored = restoreDirectory({ name: "a pipe", stream }, target);
      expect(() => openNodeStorage(directory)).toThrow(IN_USE);
      stream.end();
      await expect(restored).rejects.toThrow();
      await openNodeStorage(directory).close();
    }),
  );
});

it("on macOS the directory is opened with O_EXLOCK, and EAGAIN means that it is in use", () =>
  withDirectory(async (root) => {
    mkdirSync(join(root, "a"));
    const open = vi.spyOn(fs, "openSync").mockImplementationOnce(() => {
      throw Object.assign(new Error("resource temporarily unavailable"), { code: "EAGAIN" });
    });
    syncBuiltinESMExports();
    onTestFinished(() => {
      open.mockRestore();
      syncBuiltinESMExports();
    });
    expect(() => lockDirectory(join(root, "a"), "darwin")).toThrow(IN_USE);
    expect(open.mock.calls[0]).toEqual([join(root, "a"), 0x20 | fs.constants.O_NONBLOCK]);
  }));

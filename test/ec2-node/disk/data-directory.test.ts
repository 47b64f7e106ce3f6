import { spawn, spawnSync } from "node:child_process";
import { once } from "node:events";
import { mkdirSync, readdirSync, readFileSync, statSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { createInterface } from "node:readline";
import { DatabaseSync } from "node:sqlite";
import { fileURLToPath } from "node:url";
import { describe, expect, it, onTestFinished } from "vitest";
import type { NodeStorage } from "../../../ec2-node/disk/storage.ts";
import { openNodeStorage } from "../../../ec2-node/disk/storage.ts";
import type { FileSyncs } from "../../../ec2-node/disk/write-ahead-log.ts";
import { LogStore } from "../../../shared/storage/log-store.ts";
import { command } from "../../shared/storage/entries.ts";
import { SHORT_WAL, withDirectory } from "../../shared/storage/support.ts";
import { IS_WINDOWS } from "../../support/machine.ts";
import { hasTool } from "../../support/process/find-tool.ts";

const WRITER = fileURLToPath(new URL("./writer-process.ts", import.meta.url));
const A = { id: "A", mintStoreId: () => "store-1" };

const withCode = (code: string) => expect.objectContaining({ code });

/** Runs `work` with an open storage, closed at the end. */
async function opened(work: (directory: string, storage: NodeStorage) => Promise<void>) {
  await withDirectory(async (directory) => {
    const storage = openNodeStorage(directory, SHORT_WAL);
    try {
      await work(directory, storage);
    } finally {
      await storage.close().catch(() => {});
    }
  });
}

/** Starts a process that opens `directory` and appends to the log until it is killed. */
async function startWriter(directory: string) {
  const child = spawn(process.execPath, [WRITER, directory], { stdio: ["ignore", "pipe", "inherit"] });
  onTestFinished(() => {
    child.kill("SIGKILL");
  });
  const lines = createInterface(child.stdout)[Symbol.asyncIterator]();
  const next = async (): Promise<string> => (await lines.next()).value as string;
  const kill = async (): Promise<string[]> => {
    child.kill("SIGKILL");
    const rest: string[] = [];
    for (let line = await lines.next(); !line.done; line = await lines.next()) rest.push(line.value);
    if (child.exitCode === null && child.signalCode === null) await once(child, "exit");
    return rest;
  };
  return { pid: child.pid, next, kill };
}

describe("a data directory", () => {
  it("a data directory is created with its parents and mode 0700", { tags: "long" }, () =>
    withDirectory(async (root) => {
      const directory = join(root, "a", "b");
      const storage = openNodeStorage(directory);
      if (!IS_WINDOWS) expect(statSync(directory).mode & 0o777).toBe(0o700);
      await storage.close();
    }),
  );

  it("a process cannot open the same data directory twice", { tags: "long" }, () =>
    opened(async (directory, storage) => {
      expect(() => openNodeStorage(directory)).toThrow(withCode("directory-in-use"));
      expect(() => openNodeStorage(directory)).toThrow(/in use by this process\. Stop .*--data-dir/);
      // The failed second open must not have released the lock of the first open.
      const other = spawnSync(process.execPath, [WRITER, directory], { encoding: "utf8" });
      expect(other.stdout).toBe(`refused directory-in-use\n`);
      storage.sql.exec("CREATE TABLE t (v)");
      await storage.close();
      await openNodeStorage(directory).close();
    }),
  );

  it(
    "a data directory is locked by one process, and is unlocked when that process is killed",
    { tags: "long" },
    () =>
      withDirectory(async (directory) => {
        const writer = await startWriter(directory);
        expect(await writer.next()).toBe("0");
        expect(() => openNodeStorage(directory)).toThrow(withCode("directory-in-use"));
        expect(() => openNodeStorage(directory)).toThrow(`in use by process ${writer.pid}.`);
        await writer.kill();
        await openNodeStorage(directory).close();
      }),
  );

  it("the directory-in-use error does not name the pid of a process that has exited", () =>
    opened(async (directory) => {
      const gone = spawnSync(process.execPath, ["-e", ""]).pid;
      writeFileSync(join(directory, "raft.pid"), `${gone}\n`);
      expect(() => openNodeStorage(directory)).toThrow("in use by another process.");
    }));

  it("a data directory is rejected if its path is, or lies below, a regular file", () =>
    withDirectory(async (root) => {
      writeFileSync(join(root, "file"), "");
      for (const path of [join(root, "file"), join(root, "file", "below")]) {
        expect(() => openNodeStorage(path)).toThrow(withCode("directory-unusable"));
        expect(() => openNodeStorage(path)).toThrow(
          /it is not a directory\. Move the file that is in the way, or .*--data-dir/,
        );
      }
    }));

  it("a data directory is rejected if its database is a directory, belongs to another program, or is garbage", () =>
    withDirectory(async (root) => {
      const at = (name: string): string => {
        mkdirSync(join(root, name));
        return join(root, name);
      };
      const nested = at("nested");
      mkdirSync(join(nested, "raft.sqlite"));
      expect(() => openNodeStorage(nested)).toThrow(withCode("directory-unusable"));

      const foreign = at("foreign");
      const database = new DatabaseSync(join(foreign, "raft.sqlite"));
      database.exec("CREATE TABLE cookies (v); INSERT INTO cookies VALUES (1)");
      database.close();
      const before = readFileSync(join(foreign, "raft.sqlite"));
      expect(() => openNodeStorage(foreign)).toThrow(withCode("directory-unusable"));
      expect(() => openNodeStorage(foreign)).toThrow("created by another program");
      expect(readFileSync(join(foreign, "raft.sqlite"))).toEqual(before);

      const garbage = at("garbage");
      writeFileSync(join(garbage, "raft.sqlite"), "not a database at all ".repeat(500));
      const content = readFileSync(join(garbage, "raft.sqlite"));
      expect(() => openNodeStorage(garbage)).toThrow(withCode("storage-damaged"));
      expect(() => openNodeStorage(garbage)).toThrow(/^[^\n]*Leave this node stopped[^\n]*$/);
      expect(readFileSync(join(garbage, "raft.sqlite"))).toEqual(content);
    }));

  it("a data directory is rejected if its database has a corrupt page", () =>
    opened(async (directory, storage) => {
      storage.sql.exec("CREATE TABLE t (id INTEGER PRIMARY KEY, v)");
      for (let id = 0; id < 200; id++) storage.sql.exec("INSERT INTO t VALUES (?, ?)", id, "x".repeat(200));
      await storage.close();
      const path = join(directory, "raft.sqlite");
      const content = readFileSync(path);
      content.fill(0xee, 4096 * 3, 4096 * 4);
      writeFileSync(path, content);
      const broken = openNodeStorage(directory);
      expect(() => broken.sql.exec("SELECT * FROM t").toArray()).toThrow(withCode("storage-damaged"));
      expect(() => broken.sql.exec("SELECT 1")).toThrow(withCode("storage-damaged"));
    }));

  it("after a clean stop, the data directory contains only the database", () =>
    opened(async (directory, storage) => {
      storage.sql.exec("CREATE TABLE t (v)");
      await storage.close();
      expect(readdirSync(directory)).toEqual(["raft.sqlite"]);
      expect(() => storage.sql.exec("SELECT 1")).toThrow(withCode("storage-closed"));
      await expect(storage.sync()).rejects.toThrow(withCode("storage-closed"));
    }));
});

describe("kill -9", () => {
  it("repeated kill -9 loses no acknowledged write", { tags: "long" }, () =>
    withDirectory(async (directory) => {
      let acknowledged = 0;
      for (let round = 0; round < 8; round++) {
        const writer = await startWriter(directory);
        const found = Number(await writer.next());
        expect(found).toBeGreaterThanOrEqual(acknowledged);
        // Kill the writer in the middle of its writes. The exact point depends on the OS scheduler.
        for (let lines = 1 + round * 37; lines > 0; lines--) acknowledged = Number(await writer.next());
        for (const line of await writer.kill()) acknowledged = Number(line);
      }
      const storage = openNodeStorage(directory, SHORT_WAL);
      const log = LogStore.open(storage, A);
      expect(log.lastIndex).toBeGreaterThanOrEqual(acknowledged);
      expect(log.boot).toBe(9);
      await storage.close();
    }),
  );

  it(
    "after kill -9, the data directory reopens with its unsynced data and no stale lock",
    { tags: "long" },
    () =>
      withDirectory(async (directory) => {
        const writer = await startWriter(directory);
        await writer.next();
        await writer.kill();
        await openNodeStorage(directory).close();
      }),
  );
});

/** Runs `work` with a small file system mounted at `path`. Returns false if this user may not mount file systems. */
async function mounted(path: string, options: string, work: () => Promise<void>): Promise<boolean> {
  mkdirSync(path);
  if (process.platform !== "linux" || process.getuid?.() !== 0) return false;
  if (!hasTool("mount", ["-t", "tmpfs", "-o", options, "tmpfs", path])) return false;
  try {
    await work();
  } finally {
    // Unmount lazily, because a failed storage keeps its files open until this process exits.
    spawnSync("/bin/umount", ["-l", path]);
  }
  return true;
}

/** Appends until the disk is full. Resolves with the last index that was acknowledged. */
async function fill(storage: NodeStorage): Promise<number> {
  const log = LogStore.open(storage, A);
  storage.transactionSync(() => log.saveHardState({ term: 1, votedFor: null }));
  let acknowledged = 0;
  const append = async (): Promise<never> => {
    for (;;) {
      const next = command(log.lastIndex + 1, 1, new Uint8Array(20_000));
      storage.transactionSync(() => log.append([next]));
      await storage.sync();
      acknowledged = next.index;
    }
  };
  await expect(append()).rejects.toThrow(withCode("storage-full"));
  return acknowledged;
}

describe("disks that are full or read-only", () => {
  it.for([
    ["in the write-ahead log", {}],
    ["in the database", SHORT_WAL],
  ] as const)(
    "running out of disk space %s loses no acknowledged write, and the process can continue",
    { tags: "long" },
    ([, options], { skip }) =>
      withDirectory(async (root) => {
        const directory = join(root, "small");
        const done = await mounted(directory, "size=1m", async () => {
          const storage = openNodeStorage(directory, options);
          const acknowledged = await fill(storage);
          expect(acknowledged).toBeGreaterThan(5);
          await expect(storage.sync()).rejects.toThrow(/is full\. Free some space/);
          expect(() => storage.sql.exec("SELECT 1")).toThrow(withCode("storage-full"));
          await storage.close();

          const remounted = spawnSync("/bin/mount", ["-o", "remount,size=4m", directory]);
          expect(remounted.status).toBe(0);
          const again = openNodeStorage(directory, options);
          const log = LogStore.open(again, A);
          expect(log.lastIndex).toBeGreaterThanOrEqual(acknowledged);
          again.transactionSync(() => log.append([command(log.lastIndex + 1, 1, new Uint8Array(20_000))]));
          await again.close();
        });
        if (!done) skip("needs root and a mount");
      }),
  );

  it("the data directory stays locked when a sync fails on a full disk", { tags: "long" }, ({ skip }) =>
    withDirectory(async (root) => {
      const directory = join(root, "small");
      const done = await mounted(directory, "size=1m", async () => {
        let fail = (): void => undefined;
        const files: FileSyncs = {
          fdatasync: () =>
            new Promise((_, reject) => {
              fail = () => reject(Object.assign(new Error("EIO: i/o error, fdatasync"), { code: "EIO" }));
            }),
          fdatasyncNow: () => undefined,
          rewrite: () => undefined,
        };
        const storage = openNodeStorage(directory, { files });
        storage.sql.exec("CREATE TABLE t (v)");
        const sync = storage.sync();
        expect(() => {
          for (;;) storage.sql.exec("INSERT INTO t VALUES (zeroblob(20000))");
        }).toThrow(withCode("storage-full"));
        const closed = storage.close();
        fail();
        await expect(sync).rejects.toThrow(withCode("storage-failed"));
        await expect(closed).rejects.toThrow(withCode("storage-failed"));
        expect(() => openNodeStorage(directory)).toThrow(withCode("directory-in-use"));
      });
      if (!done) skip("needs root and a mount");
    }),
  );

  it("a data directory on a read-only file system is rejected", { tags: "long" }, ({ skip }) =>
    withDirectory(async (root) => {
      const directory = join(root, "fixed");
      const done = await mounted(directory, "ro,size=1m", async () => {
        expect(() => openNodeStorage(directory)).toThrow(withCode("directory-unusable"));
        expect(() => openNodeStorage(join(directory, "below"))).toThrow(
          /(cannot be created|is read-only)\. .* or choose another directory with --data-dir/,
        );
      });
      if (!done) skip("needs root and a mount");
    }),
  );

  it("a data directory is refused to a user who may not write to it", { tags: "long" }, ({ skip }) =>
    withDirectory(async (directory) => {
      if (IS_WINDOWS) return skip("needs file modes");
      if (process.getuid?.() === 0) return skip("root may always");
      mkdirSync(join(directory, "closed"), { mode: 0o500 });
      expect(() => openNodeStorage(join(directory, "closed"))).toThrow(/lacks read or write permission/);
    }),
  );
});

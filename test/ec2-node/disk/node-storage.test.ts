import { spawnSync } from "node:child_process";
import { statSync } from "node:fs";
import { basename, join } from "node:path";
import { DatabaseSync } from "node:sqlite";
import { fileURLToPath } from "node:url";
import { describe, expect, it } from "vitest";
import type { NodeStorage } from "../../../ec2-node/disk/storage.ts";
import { openNodeStorage } from "../../../ec2-node/disk/storage.ts";
import type { FileSyncs, SyncedFile } from "../../../ec2-node/disk/write-ahead-log.ts";
import { LogStore } from "../../../shared/storage/log-store.ts";
import { SHORT_WAL, withDirectory } from "../../shared/storage/support.ts";

const WRITER = fileURLToPath(new URL("./writer-process.ts", import.meta.url));
const A = { id: "A", mintStoreId: () => "store-1" };

const withCode = (code: string) => expect.objectContaining({ code });

/** Fake file syncs that stay pending until the test completes or fails them. */
class HeldSyncs implements FileSyncs {
  readonly calls: { path: string; finish: () => void; fail: (error: Error) => void }[] = [];
  now = 0;
  #holds = true;

  fdatasync(file: SyncedFile): Promise<void> {
    if (!this.#holds) return Promise.resolve();
    return new Promise((finish, fail) => {
      this.calls.push({ path: file.path, finish, fail });
    });
  }

  fdatasyncNow(): void {
    this.now++;
  }

  rewrite(): void {}

  /** Stops holding syncs back, so that the test can end. */
  letGo(): void {
    this.#holds = false;
    for (const { finish } of this.calls) finish();
  }
}

/** Runs `work` with an open storage, closed at the end. */
async function opened(work: (directory: string, storage: NodeStorage) => Promise<void>, files?: HeldSyncs) {
  await withDirectory(async (directory) => {
    const storage = openNodeStorage(directory, { ...SHORT_WAL, ...(files && { files }) });
    try {
      await work(directory, storage);
    } finally {
      files?.letGo();
      await storage.close().catch(() => {});
    }
  });
}

const ioError = () => Object.assign(new Error("EIO: i/o error, fdatasync"), { code: "EIO" });

describe("sync", () => {
  const settle = async (promise: Promise<unknown>): Promise<string> => {
    const pending = new Promise<string>((resolve) => setImmediate(resolve, "pending"));
    return Promise.race([
      promise.then(
        () => "resolved",
        () => "rejected",
      ),
      pending,
    ]);
  };

  it("`sync()` does not touch the disk if nothing was written", () => {
    const syncs = new HeldSyncs();
    return opened(async (_, storage) => {
      await storage.sync();
      expect(syncs.calls).toHaveLength(0);
    }, syncs);
  });

  it("concurrent `sync()` calls share one fdatasync, and a write after its start needs another", () => {
    const syncs = new HeldSyncs();
    return opened(async (_, storage) => {
      storage.sql.exec("CREATE TABLE t (v)");
      const first = [storage.sync(), storage.sync()];
      expect(syncs.calls).toHaveLength(1);
      storage.sql.exec("INSERT INTO t VALUES (1)");
      const second = [storage.sync(), storage.sync()];
      storage.sql.exec("INSERT INTO t VALUES (2)");
      const third = storage.sync();
      expect(syncs.calls).toHaveLength(1);

      syncs.calls[0]!.finish();
      await Promise.all(first);
      expect(await settle(second[0]!)).toBe("pending");
      expect(syncs.calls).toHaveLength(2);
      syncs.calls[1]!.finish();
      // A single fdatasync resolves all the waiting `sync()` calls, because it began after all their writes.
      await Promise.all([...second, third]);
      await storage.sync();
      expect(syncs.calls).toHaveLength(2);
    }, syncs);
  });

  it("two syncs never overlap, even if the second is requested just as the first ends", {
    tags: "long",
  }, async () => {
    for (let ticks = 0; ticks < 12; ticks++) {
      const syncs = new HeldSyncs();
      await opened(async (_, storage) => {
        storage.sql.exec("CREATE TABLE t (v)");
        const asked = [storage.sync()];
        storage.sql.exec("INSERT INTO t VALUES (1)");
        asked.push(storage.sync());
        syncs.calls[0]!.finish();
        for (let tick = 0; tick < ticks; tick++) await null;
        storage.sql.exec("INSERT INTO t VALUES (2)");
        asked.push(storage.sync());
        await settle(asked[0]!);
        expect(syncs.calls, `after ${ticks} ticks`).toHaveLength(2);
        syncs.letGo();
        await Promise.all(asked);
      }, syncs);
    }
  });

  it("a failed sync makes the storage fail permanently", () => {
    const syncs = new HeldSyncs();
    return opened(async (directory, storage) => {
      storage.sql.exec("CREATE TABLE t (v)");
      const first = storage.sync();
      storage.sql.exec("INSERT INTO t VALUES (1)");
      const second = storage.sync();
      syncs.calls[0]!.fail(ioError());
      const failure = withCode("storage-failed");
      await expect(first).rejects.toThrow(failure);
      await expect(second).rejects.toThrow(failure);
      await expect(storage.sync()).rejects.toThrow(failure);
      expect(() => storage.sql.exec("SELECT 1")).toThrow(failure);
      expect(() => storage.transactionSync(() => 1)).toThrow(failure);
      await expect(storage.close()).rejects.toThrow(failure);
      expect(syncs.calls).toHaveLength(1);
      await expect(first).rejects.toThrow(`${directory} failed (EIO`);
      await expect(first).rejects.toThrow(/failed \(EIO.*\)\. Check it/);
    }, syncs);
  });

  it("a sync that fails with ENOSPC rejects with storage-full", () => {
    const syncs = new HeldSyncs();
    return opened(async (_, storage) => {
      storage.sql.exec("CREATE TABLE t (v)");
      const sync = storage.sync();
      syncs.calls[0]!.fail(Object.assign(new Error("ENOSPC"), { code: "ENOSPC" }));
      await expect(sync).rejects.toThrow(withCode("storage-full"));
    }, syncs);
  });
});

describe("a checkpoint", () => {
  /** Writes until the next sync is followed by a checkpoint, and finishes that sync. */
  async function untilCheckpoint(storage: NodeStorage, syncs: HeldSyncs): Promise<{ sync: Promise<void> }> {
    storage.sql.exec("CREATE TABLE IF NOT EXISTS t (v)");
    storage.sql.exec("INSERT INTO t VALUES (zeroblob(100000))");
    const sync = storage.sync();
    syncs.calls.shift()!.finish();
    await step();
    return { sync };
  }
  const step = (): Promise<void> => new Promise((resolve) => setImmediate(resolve));

  it("a checkpoint syncs the WAL, the database and the WAL in turn, and later writes reuse the WAL", () => {
    const syncs = new HeldSyncs();
    return opened(async (directory, storage) => {
      for (let round = 0; round < 3; round++) {
        const { sync } = await untilCheckpoint(storage, syncs);
        expect(syncs.calls.map((call) => call.path.slice(directory.length + 1))).toEqual(["raft.sqlite"]);
        syncs.calls.shift()!.finish();
        await step();
        expect(syncs.calls.map((call) => call.path.slice(directory.length + 1))).toEqual(["raft.sqlite-wal"]);
        syncs.calls.shift()!.finish();
        await sync;
      }
      // 300 kB in all were written, and the WAL stayed at about 100 kB.
      expect(statSync(join(directory, "raft.sqlite-wal")).size).toBeLessThan(150_000);
      expect(syncs.now).toBe(2);
    }, syncs);
  });

  it("an empty transaction right after a checkpoint does not disturb the next checkpoint", () => {
    const syncs = new HeldSyncs();
    return opened(async (_, storage) => {
      const { sync } = await untilCheckpoint(storage, syncs);
      for (let round = 0; round < 2; round++) {
        syncs.calls.shift()!.finish();
        await step();
      }
      await sync;
      storage.transactionSync(() => storage.sql.exec("DELETE FROM t WHERE v = 5"));
      storage.transactionSync(() => 1);
      const again = storage.sync();
      syncs.calls.shift()!.finish();
      await again;
      await untilCheckpoint(storage, syncs);
      // The next checkpoint has begun, so the WAL's size was measured with its new header, not the invalidated header.
      expect(syncs.calls.map(({ path }) => basename(path))).toEqual(["raft.sqlite"]);
      expect(storage.sql.exec("SELECT count(*) AS n FROM t").one()).toEqual({ n: 2 });
    }, syncs);
  });

  it.each([1, 2])(
    "a write during step %i of a checkpoint completes the checkpoint synchronously",
    (stage) => {
      const syncs = new HeldSyncs();
      return opened(async (_, storage) => {
        const { sync } = await untilCheckpoint(storage, syncs);
        if (stage === 2) {
          syncs.calls.shift()!.finish();
          await step();
        }
        storage.sql.exec("SELECT count(*) FROM t");
        expect(syncs.now).toBe(2);
        storage.sql.exec("INSERT INTO t VALUES (1)");
        expect(syncs.now).toBe(stage === 1 ? 4 : 3);
        syncs.calls.shift()!.finish();
        await sync;
        expect(syncs.calls).toHaveLength(0);
      }, syncs);
    },
  );

  it.each([1, 2])("a failure in step %i of a checkpoint makes the storage fail permanently", (stage) => {
    const syncs = new HeldSyncs();
    return opened(async (_, storage) => {
      const { sync } = await untilCheckpoint(storage, syncs);
      if (stage === 2) {
        syncs.calls.shift()!.finish();
        await step();
      }
      syncs.calls.shift()!.fail(ioError());
      await expect(sync).rejects.toThrow(withCode("storage-failed"));
      expect(() => storage.sql.exec("INSERT INTO t VALUES (1)")).toThrow(withCode("storage-failed"));
    }, syncs);
  });

  it("checkpoints still happen if there is a write during every sync", () => {
    const syncs = new HeldSyncs();
    return opened(async (directory, storage) => {
      storage.sql.exec("CREATE TABLE t (v)");
      let pending = storage.sync();
      for (let round = 0; round < 60; round++) {
        storage.sql.exec("INSERT INTO t VALUES (zeroblob(20000))");
        const next = storage.sync();
        while (syncs.calls.length > 0) {
          syncs.calls.shift()!.finish();
          await step();
        }
        await pending;
        pending = next;
      }
      expect(statSync(join(directory, "raft.sqlite-wal")).size).toBeLessThan(600_000);
      await pending;
    }, syncs);
  });
});

describe("a failed storage leaves its files as they are", () => {
  const run = (directory: string, mode: string) =>
    spawnSync(process.execPath, [WRITER, directory, mode], { encoding: "utf8" });
  /** Checks that the WAL and its entry still exist. SQLite would have removed the WAL if it had closed the database. */
  const expectWhole = async (directory: string) => {
    expect(statSync(join(directory, "raft.sqlite-wal")).size).toBeGreaterThan(0);
    const storage = openNodeStorage(directory);
    expect(LogStore.open(storage, A).lastIndex).toBe(1);
    await storage.close();
  };

  it("a failed storage leaves its files untouched when the process exits normally", { tags: "long" }, () =>
    withDirectory(async (directory) => {
      const child = run(directory, "fail");
      expect(child.stdout).toBe("failed storage-failed\n");
      expect(child.status).toBe(0);
      await expectWhole(directory);
    }),
  );

  it(
    "a failed storage leaves its files untouched when the uncaught error ends the process",
    { tags: "long" },
    () =>
      withDirectory(async (directory) => {
        const child = run(directory, "fail and throw");
        expect(child.stderr).toMatch(/RaftLiteError: The disk of data directory \S+ failed/);
        expect(child.status).toBe(1);
        await expectWhole(directory);
      }),
  );

  it("a storage leaves its files untouched when the first sync at startup fails", { tags: "long" }, () =>
    withDirectory(async (directory) => {
      run(directory, "fail");
      const child = run(directory, "fail at once");
      expect(child.stdout).toBe("refused storage-failed\n");
      await expectWhole(directory);
    }),
  );
});

describe("free space", () => {
  const fill = ({ sql }: NodeStorage): void => {
    sql.exec("CREATE TABLE t (id INTEGER PRIMARY KEY, v BLOB)");
    for (let row = 0; row < 500; row++) sql.exec("INSERT INTO t VALUES (?, ?)", row, new Uint8Array(4000));
  };
  const shrink = async (storage: NodeStorage): Promise<number> => {
    let steps = 1;
    while (storage.transactionSync(() => storage.shrinkSome())) steps++;
    // Write enough to trigger a checkpoint, because the file shrinks only then.
    for (let row = 0; row < 20; row++)
      storage.sql.exec("INSERT OR REPLACE INTO t VALUES (?, ?)", -1 - row, new Uint8Array(4000));
    await storage.sync();
    return steps;
  };

  it(
    "after deletions the database file shrinks in steps, but keeps free space up to the size of its live data",
    { tags: "long" },
    () =>
      withDirectory(async (directory) => {
        const storage = openNodeStorage(directory, { ...SHORT_WAL, keptFreeBytes: 100_000 });
        fill(storage);
        expect(await shrink(storage)).toBe(1);
        expect(storage.fileSize).toBeGreaterThan(2e6);
        storage.sql.exec("DELETE FROM t WHERE id % 10 > 0");
        expect(await shrink(storage)).toBeGreaterThan(3);
        expect(storage.fileSize).toBeLessThan(700_000);
        await storage.close();
        const again = openNodeStorage(directory);
        expect(again.sql.exec("SELECT count(*) AS rows FROM t WHERE id >= 0").one()).toEqual({ rows: 50 });
        await again.close();
      }),
  );

  it(
    "a database that was created before shrinking was supported keeps its free space",
    { tags: "long" },
    () =>
      withDirectory(async (directory) => {
        const database = new DatabaseSync(join(directory, "raft.sqlite"));
        database.exec("PRAGMA journal_mode = WAL; PRAGMA application_id = 0x52614c69");
        database.close();
        const storage = openNodeStorage(directory, { ...SHORT_WAL, keptFreeBytes: 0 });
        fill(storage);
        storage.sql.exec("DELETE FROM t WHERE id > 0");
        expect(await shrink(storage)).toBe(1);
        expect(storage.fileSize).toBeGreaterThan(2e6);
        await storage.close();
      }),
  );
});

describe("transactions", () => {
  it("nested transactions, and statements such as BEGIN and COMMIT, are rejected", () =>
    opened(async (_, storage) => {
      const nested = () => storage.transactionSync(() => storage.transactionSync(() => 1));
      expect(nested).toThrow("must not be nested");
      for (const query of [
        "BEGIN",
        "commit",
        "  -- x\n ROLLBACK",
        "SAVEPOINT a",
        "PRAGMA synchronous = OFF",
      ]) {
        expect(() => storage.sql.exec(query)).toThrow("statement not allowed");
      }
      expect(storage.transactionSync(() => 2)).toBe(2);
    }));
});

it("a query returns a column named __proto__", () =>
  opened(async (_, { sql }) => {
    expect(Object.entries(sql.exec("SELECT 7 AS __proto__").one())).toEqual([["__proto__", 7]]);
  }));

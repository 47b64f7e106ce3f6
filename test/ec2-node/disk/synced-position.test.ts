import { cpSync, readFileSync, rmSync, statSync, truncateSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { afterEach, beforeEach, expect, vi } from "vitest";
import type { NodeStorageOptions } from "../../../ec2-node/disk/storage.ts";
import { openNodeStorage } from "../../../ec2-node/disk/storage.ts";
import { recordedPosition } from "../../../ec2-node/disk/synced-position.ts";
import { realSyncs } from "../../../ec2-node/disk/write-ahead-log.ts";
import { recordInstalledSnapshot } from "../../../shared/storage/install-snapshot.ts";
import { LogStore } from "../../../shared/storage/log-store.ts";
import { test } from "../../support/process/sandbox-test.ts";
import { until } from "../../support/until.ts";

beforeEach(() => void vi.useFakeTimers({ toFake: ["setInterval", "clearInterval"] }));
afterEach(() => void vi.useRealTimers());

/** A watched storage whose log has 20 entries of term 1, all recorded as synced. */
async function running(root: string, options?: NodeStorageOptions) {
  const directory = join(root, "A");
  const storage = openNodeStorage(directory, options);
  const log = LogStore.open(storage, { id: "A", mintStoreId: () => "store" });
  storage.watchFiles(() => undefined);
  const append = (index: number, term: number) => {
    const data = { schema: 0, time: 0, origin: null, bytes: new Uint8Array(3000) };
    storage.transactionSync(() => log.append([{ index, term, kind: "noop", size: 3000, data }]));
  };
  const recorded = () => recordedPosition(join(directory, "raft.sqlite"));
  storage.transactionSync(() => log.saveHardState({ term: 2, votedFor: null }));
  for (let index = 1; index <= 20; index++) append(index, 1);
  vi.advanceTimersByTime(1000);
  await until("the record", () => recorded()?.lastIndex === 20);
  /** Returns a copy of the files as a crash would leave them. */
  const crash = () => {
    cpSync(directory, join(root, "crashed"), { recursive: true });
    return join(root, "crashed");
  };
  return { directory, storage, log, append, recorded, crash, [Symbol.asyncDispose]: () => storage.close() };
}

const opens = (directory: string) => expect(openNodeStorage(directory).close()).resolves.toBeUndefined();

test.for([
  ["a missing write-ahead log", "raft.sqlite-wal", rmSync, /reached entry 20, and is now gone/],
  [
    "a shortened write-ahead log",
    "raft.sqlite-wal",
    (path: string) => truncateSync(path, statSync(path).size - 5000),
    /reached entry 20, and now ends at entry 1\d\): raft\.sqlite-wal is missing or shortened/,
  ],
  ["a missing database", "raft.sqlite", rmSync, /lost synced writes: raft\.sqlite is missing/],
] as const)(
  "%s is refused, and the other files stay as they are",
  async ([, name, damage, cause], { sandbox }) => {
    await using node = await running(sandbox.directory);
    const directory = node.crash();
    damage(join(directory, name));
    const other = join(directory, name === "raft.sqlite" ? "raft.sqlite-wal" : "raft.sqlite");
    const before = readFileSync(other);
    expect(() => openNodeStorage(directory)).toThrow(cause);
    expect(readFileSync(other).equals(before)).toBe(true);
  },
);

test("a lost vote is refused", async ({ sandbox }) => {
  await using node = await running(sandbox.directory);
  const directory = node.crash();
  node.storage.transactionSync(() => node.log.saveHardState({ term: 2, votedFor: "B" }));
  await until("the record", () => vi.advanceTimersByTime(1000) && node.recorded()?.hasVoted === 1);
  cpSync(join(node.directory, "raft.sqlite-synced"), join(directory, "raft.sqlite-synced"));
  expect(() => openNodeStorage(directory)).toThrow(/lacks its last changes of term 2/);
});

test("the rest of the data can be saved", async ({ sandbox }) => {
  await using node = await running(sandbox.directory);
  const directory = node.crash();
  const wal = join(directory, "raft.sqlite-wal");
  truncateSync(wal, statSync(wal).size - 5000);
  const onLostWrites = vi.fn();
  await openNodeStorage(directory, { onLostWrites }).close();
  expect(onLostWrites).toHaveBeenCalledOnce();
  expect(() => openNodeStorage(directory)).toThrow(/lost synced writes/);
});

test("a position is recorded only once it is durable", async ({ sandbox }) => {
  let held = Promise.resolve();
  const files = { ...realSyncs, fdatasync: () => held };
  await using node = await running(sandbox.directory, { files });
  const sync = Promise.withResolvers<void>();
  held = sync.promise;
  node.append(21, 1);
  for (let second = 0; second < 5; second++) {
    vi.advanceTimersByTime(1000);
    await new Promise((resolve) => setTimeout(resolve, 5));
  }
  const whileHeld = node.recorded()?.lastIndex;
  sync.resolve();
  expect(whileHeld).toBe(20);
  await until("the record", () => vi.advanceTimersByTime(1000) && node.recorded()?.lastIndex === 21);
});

test("a log that a leader has truncated opens", async ({ sandbox }) => {
  await using node = await running(sandbox.directory);
  node.append(5, 2);
  await opens(node.crash());
});

test("a log that a shorter snapshot has replaced opens", async ({ sandbox }) => {
  await using node = await running(sandbox.directory);
  const { storage, log } = node;
  storage.transactionSync(() => {
    storage.sql.exec("DELETE FROM entries");
    recordInstalledSnapshot(storage.sql, { start: log.start, index: 5, term: 2, clusterId: "cluster" });
  });
  await opens(node.crash());
});

test.for([
  ["has started since, and truncated the log", "UPDATE meta SET value = value + 1 WHERE key = 'boot'"],
  ["has created another database", "UPDATE meta SET value = 'other' WHERE key = 'storeId'"],
] as const)("the record is ignored if a release without it %s", async ([, change], { sandbox }) => {
  await using node = await running(sandbox.directory);
  node.storage.sql.exec(change);
  node.storage.sql.exec("DELETE FROM entries WHERE idx > 5");
  await opens(node.crash());
});

test("a torn record is ignored", async ({ sandbox }) => {
  await using node = await running(sandbox.directory);
  const directory = node.crash();
  const path = join(directory, "raft.sqlite-synced");
  writeFileSync(path, readFileSync(path, "utf8").replace('"lastIndex":20', '"lastIndex":90'));
  await opens(directory);
});

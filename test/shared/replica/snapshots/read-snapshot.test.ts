import { expect, test, vi } from "vitest";
import { SnapshotFrameReader } from "../../../../shared/replica/snapshots/frames.ts";
import { readSnapshot } from "../../../../shared/replica/snapshots/snapshot.ts";
import { LogStore } from "../../../../shared/storage/log-store.ts";
import type { SqlBinding } from "../../../../shared/storage/port.ts";
import { cluster } from "../../../support/virtual/world.ts";

function indexesIn(snapshot: Iterable<Uint8Array>): unknown[] {
  const reader = new SnapshotFrameReader();
  return [...snapshot]
    .flatMap((bytes) => [...reader.read(bytes)])
    .flatMap((frame) => (frame.kind === "rows" && frame.rows.table === "entries" ? frame.rows.rows : []))
    .map(([index]) => index);
}

/** Reads a snapshot of 300 entries of 30 kB, after the statement `removal`. */
async function read(removal?: string): Promise<{ stored: number[]; sent: unknown[]; rowsRead: number }> {
  const world = await cluster(["A"], { compaction: { leastBytes: 1e9 } });
  const { storage, store } = world.leader;
  for (let n = 0; n < 300; n++) await world.answer(world.leader.execute(`SET k=${"v".repeat(30_000)}`));
  await world.run(5000);
  const log = LogStore.open(storage, { id: "A", mintStoreId: () => "unused" });
  if (removal !== undefined) storage.sql.exec(removal);
  const stored = [...storage.sql.exec<{ idx: number }>("SELECT idx FROM entries ORDER BY idx")];

  const { exec } = storage.sql;
  let rowsRead = 0;
  vi.spyOn(storage.sql, "exec").mockImplementation((query: string, ...bindings: SqlBinding[]) => {
    if (query.includes("FROM entries")) rowsRead += exec(query, ...bindings).toArray().length;
    return exec(query, ...bindings);
  });
  const sent = indexesIn(readSnapshot({ storage, log, copy: store.copy() }, 0));
  return { stored: stored.map(({ idx }) => idx), sent, rowsRead };
}

test("a snapshot reads the row of a large entry only a few times", { tags: "long" }, async () => {
  const { stored, sent, rowsRead } = await read();
  expect(sent).toEqual(stored);
  expect(stored.length).toBeGreaterThan(250);
  expect(rowsRead).toBeLessThan(5 * stored.length);
});

test("a snapshot has all entries of a log with long gaps", { tags: "long" }, async () => {
  const { stored, sent } = await read("DELETE FROM entries WHERE idx BETWEEN 30 AND 280 AND idx % 100 > 0");
  expect(sent).toEqual(stored);
});

test("a snapshot has all entries after a very long gap, also those that are larger than a frame's limit", async () => {
  const world = await cluster(["A"]);
  const { storage, store } = world.leader;
  for (const size of [1, 600_000, 1, 1, 600_000, 600_000, 1])
    await world.answer(world.leader.execute(`SET k=${"v".repeat(size)}`));
  await world.run(5000);
  const { start, applied, clusterId } = LogStore.open(storage, { id: "A", mintStoreId: () => "unused" });
  const gap = 2 ** 52;
  storage.sql.exec("UPDATE entries SET idx = idx + ? WHERE idx > 3", gap);
  const log = { start, clusterId, applied: applied + gap, lastIndex: applied + gap, firstIndex: 1 };
  const source = { storage, log: { ...log, termAt: () => 1 } as unknown as LogStore, copy: store.copy() };
  const stored = [...storage.sql.exec<{ idx: number }>("SELECT idx FROM entries ORDER BY idx")];
  expect(indexesIn(readSnapshot(source, 0))).toEqual(stored.map(({ idx }) => idx));
});

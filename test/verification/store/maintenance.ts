import type { Frame } from "../../../shared/replica/snapshots/frames.ts";
import { SnapshotFrameReader } from "../../../shared/replica/snapshots/frames.ts";
import { IncomingTables } from "../../../shared/replica/snapshots/incoming-tables.ts";
import { readSnapshot } from "../../../shared/replica/snapshots/snapshot.ts";
import { recordInstalledSnapshot } from "../../../shared/storage/install-snapshot.ts";
import type { Replica, Task } from "./replica.ts";

/** The work that a node does on its store besides applying entries. None of it may change an answer. */

/** Runs up to `steps` steps of `task`. Returns the task, or null if it has ended. */
export function advance(task: Task, steps: number): Task | null {
  for (let left = steps; left > 0; left--) if (task.next().done) return null;
  return task;
}

export function compactSome(replica: Replica): void {
  const { memory, history } = replica;
  memory.compaction = advance(
    memory.compaction ?? compaction(replica),
    history.random.pick([1, 1, 3, 10, 40]),
  );
}

/** Follows the phases of shared/replica/compaction/compaction.ts. */
function* compaction(replica: Replica): Task {
  const { memory, history, storage } = replica;
  const { store, log } = memory;
  /** A node does not compact while it sends a snapshot. */
  function* pause(): Task {
    do yield;
    while (memory.snapshot !== null);
  }
  if (history.random.chance(0.4)) {
    const release = store.reclaimer!.release();
    do yield* pause();
    while (!releaseStep(replica, release));
    store.reclaimer!.recount();
  }
  yield* pause();
  replica.flush();
  const upTo = Math.max(log.start.index, log.applied - history.random.pick([1, 1, 2, 10]));
  if (upTo === 0) return;
  const isNeeded = yield* store.neededEntries(upTo);
  for (let reached = 0; reached < upTo;) {
    yield* pause();
    replica.trace(`remove entries up to ${upTo}`);
    reached = storage.transactionSync(() => log.sweep(reached, upTo, isNeeded));
  }
  history.allowForgetting(upTo);
  do {
    yield* pause();
    replica.trace(`remove tombstones up to ${upTo}`);
  } while (!storage.transactionSync(() => store.compactStep(upTo)));
}

/** Returns true after the last step. */
function releaseStep(replica: Replica, release: Iterator<unknown>): boolean {
  // A release ends by removing all tombstones.
  replica.history.allowForgetting(replica.memory.applied);
  let isDone = false;
  replica.flush(() => {
    isDone = release.next().done === true;
  });
  return isDone;
}

/** Runs up to `steps` steps of the release that precedes a compaction. It begins with a write-back round. */
export function writeBack(replica: Replica, steps: number): void {
  if (replica.memory.snapshot !== null) return;
  replica.trace("write back the dirty keys");
  const release = replica.store.reclaimer!.release();
  for (let left = steps; left > 0; left--) if (releaseStep(replica, release)) return;
}

/** Writes the key table until no range tombstone is left. It stops there, so the tombstones of single keys remain. */
export function sweepDeletions(replica: Replica): void {
  if (replica.memory.snapshot !== null) return;
  replica.trace("sweep the range tombstones");
  const release = replica.store.reclaimer!.release();
  const isSwept = () => replica.storage.sql.exec("SELECT 1 FROM prefix_deletions").toArray().length === 0;
  while (!releaseStep(replica, release) && !isSwept());
}

/** Runs a flush in which the disk may fail at any statement. A node restarts after such a failure. */
export function flushOnFailingDisk(replica: Replica): void {
  const { sql } = replica.storage;
  const { exec } = sql;
  let left = replica.history.random.int(0, 12);
  sql.exec = (...args) => {
    if (left-- === 0) throw new Error("the disk is full");
    return exec(...args);
  };
  try {
    replica.flush();
  } catch (error) {
    if (!String(error).includes("the disk is full")) throw error;
  } finally {
    sql.exec = exec;
  }
  replica.restart();
}

export function sendSomeSnapshot(sender: Replica, receiver: Replica): void {
  const { memory, history } = sender;
  memory.snapshot = advance(
    memory.snapshot ?? snapshot(sender, receiver),
    history.random.pick([1, 3, 10, 100]),
  );
}

function* snapshot(sender: Replica, receiver: Replica): Task {
  const { storage, memory, store } = sender;
  const reader = new SnapshotFrameReader();
  const frames: Frame[] = [];
  sender.trace("begin a snapshot");
  for (const bytes of readSnapshot({ storage, log: memory.log, copy: store.copy() }, 0)) {
    frames.push(...reader.read(bytes));
    yield;
  }
  if (sender.history.random.chance(0.7)) install(receiver, frames);
}

function install(replica: Replica, frames: readonly Frame[]): void {
  const [first, last] = [frames[0], frames.at(-1)];
  if (first?.kind !== "head" || last?.kind !== "end") throw new Error("the snapshot is incomplete");
  if (last.end.index === 0) return;
  replica.trace(`install the snapshot of index ${last.end.index}`);
  const { storage } = replica;
  storage.transactionSync(() => {
    const tables = new IncomingTables(storage.sql);
    for (const frame of frames) if (frame.kind === "rows") tables.add(frame.rows);
    tables.install(last.end.tables);
    recordInstalledSnapshot(storage.sql, { ...last.end, start: first.head.start });
    while (tables.hasObsolete) tables.removeObsoleteStep();
  });
  replica.restart();
}

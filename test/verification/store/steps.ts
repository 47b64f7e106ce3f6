import { changesOf } from "../../../shared/store/key-space/store-changes.ts";
import { checkExpiries, checkIndexes, checkKey, checkList, checkLocks } from "./checks.ts";
import type { Write } from "./history.ts";
import {
  compactSome,
  flushOnFailingDisk,
  sendSomeSnapshot,
  sweepDeletions,
  writeBack,
} from "./maintenance.ts";
import type { Reader } from "./readers.ts";
import { continueReader, readChanges, readList, readPages, readTransaction } from "./readers.ts";
import type { Replica, Task } from "./replica.ts";
import { Writer } from "./writes.ts";

/** A step acts on the first replica. A write is committed for both. */
export type Step = (replica: Replica, other: Replica) => void;

const MAX_READERS = 4;
const MAX_WATCHES = 12;

function commit(replica: Replica, draw: (writer: Writer) => Write): void {
  const { history } = replica;
  history.append((model) => draw(new Writer(history, model)));
}

function writing(draw: (writer: Writer) => Write): Step {
  return (replica, other) => {
    commit(replica, draw);
    replica.applySome();
    other.applySome();
  };
}

function applyNow(replica: Replica, draw: (writer: Writer) => Write): void {
  commit(replica, draw);
  replica.applyAll();
}

function open(replica: Replica, reader: Reader, prefix: string): Task {
  const task = reader(replica, prefix);
  replica.memory.readers.add(task);
  return task;
}

function readOn(replica: Replica, task: Task): void {
  continueReader(replica, task, replica.history.random.pick([1, 1, 2, 5, 30, 1000]));
}

function opening(reader: Reader): Step {
  return (replica) => {
    if (replica.memory.readers.size < MAX_READERS)
      readOn(replica, open(replica, reader, replica.history.drawPrefix()));
  };
}

function continueAnyReader(replica: Replica): void {
  const { readers } = replica.memory;
  if (readers.size > 0) readOn(replica, replica.history.random.pick([...readers]));
}

function abandonReader(replica: Replica): void {
  const [oldest] = replica.memory.readers;
  if (oldest === undefined) return;
  replica.trace("abandon the oldest reader");
  oldest.return();
  replica.memory.readers.delete(oldest);
}

export function finishReaders(replica: Replica): void {
  for (const reader of replica.memory.readers) continueReader(replica, reader, Number.POSITIVE_INFINITY);
}

function watch(replica: Replica): void {
  const { history, store, memory } = replica;
  // After the first watch of changes, the store keeps its recent changes in memory.
  if (history.random.chance(0.5)) changesOf(store)!.watch("").close();
  if (memory.watches.length >= MAX_WATCHES) return;
  replica.watch(history.drawPrefix(), true);
  replica.watch(history.drawKey(), false);
}

function dropCaches(replica: Replica): void {
  replica.trace("drop the caches");
  replica.store.dropCaches();
}

/**
 * Quiesces several times in a row, as a Durable Object with rare requests does. Independent steps seldom drop the caches
 * twice within one write-back round, because a drop needs a flush before it and no open list.
 */
function idle(replica: Replica): void {
  const { random } = replica.history;
  if (random.chance(0.5)) finishReaders(replica);
  if (random.chance(0.1)) beginLongRound(replica);
  for (let left = random.pick([1, 2, 4, 6]); left > 0; left--) {
    if (random.chance(0.9)) replica.flush();
    dropCaches(replica);
    if (random.chance(0.4)) checkList(replica, "");
    else if (random.chance(0.6)) random.pick([checkList, checkKey, checkIndexes])(replica);
  }
}

/** Begins a write-back round of many keys. Its first key has changes in two segments, and shares one with its last key. */
function beginLongRound(replica: Replica): void {
  const { keys } = replica.history;
  finishReaders(replica);
  for (const some of [[keys[0]!, keys.at(-1)!], keys.slice(0, 1), keys.slice(1, -1)]) {
    applyNow(replica, (writer) => writer.putAll(some));
    replica.flush();
  }
  writeBack(replica, 1);
}

/** Puts all keys under `prefix`, and writes them to the key table. */
function fillTable(replica: Replica, prefix: string): void {
  applyNow(replica, (writer) => writer.fill(prefix));
  writeBack(replica, Number.POSITIVE_INFINITY);
}

/** Opens a few readers of one kind, and pauses each near its start. */
function pauseReaders(replica: Replica, prefix: string): void {
  const { random } = replica.history;
  const reader = random.pick([readList, readList, readPages, readChanges, readChanges, readTransaction]);
  for (let left = random.int(1, 4); left > 0; left--)
    continueReader(replica, open(replica, reader, prefix), random.int(1, 6));
}

/** Lets maintenance run far ahead of paused readers. Independent steps seldom fit a whole compaction into one pause. */
function stall(replica: Replica): void {
  const { random } = replica.history;
  const prefix = replica.history.drawPrefix();
  if (random.chance(0.6)) fillTable(replica, prefix);
  pauseReaders(replica, prefix);
  if (random.chance(0.7)) applyNow(replica, (writer) => writer.deletePrefixes([prefix]));
  if (random.chance(0.3)) applyNow(replica, (writer) => writer.bulk());
  if (random.chance(0.6)) writeBack(replica, Number.POSITIVE_INFINITY);
  if (random.chance(0.3)) for (let left = random.int(1, 30); left > 0; left--) replica.flush();
  else for (let left = 5; left > 0; left--) compactSome(replica);
  finishReaders(replica);
}

/** Deletes a prefix whose keys are in the key table, and sweeps its range tombstone while readers of it are paused. */
function stallDuringSweep(replica: Replica): void {
  const prefix = replica.history.drawPrefix();
  finishReaders(replica);
  fillTable(replica, prefix);
  applyNow(replica, (writer) => writer.deletePrefixes([prefix]));
  pauseReaders(replica, prefix);
  sweepDeletions(replica);
  finishReaders(replica);
}

/** Every step, with its average weight. */
export const STEPS: readonly (readonly [weight: number, step: Step])[] = [
  [5, writing((writer) => writer.single())],
  [7, writing((writer) => writer.batch())],
  [1.5, writing((writer) => writer.bulk())],
  [1.5, writing((writer) => writer.deletePrefixes())],
  [1, writing((writer) => writer.expireKeys())],
  [2, writing((writer) => writer.text())],
  [4, writing((writer) => writer.transaction())],
  [2, writing((writer) => writer.session())],
  [0.1, writing((writer) => writer.erase())],
  [8, (replica) => replica.flush()],
  [5, dropCaches],
  [0.5, (replica) => replica.restart()],
  [0.3, flushOnFailingDisk],
  [8, compactSome],
  [1.5, sendSomeSnapshot],
  [4, checkKey],
  [3, (replica) => checkList(replica)],
  [3, checkIndexes],
  [1, checkLocks],
  [1, checkExpiries],
  [2, opening(readList)],
  [2, opening(readPages)],
  [1.5, opening(readChanges)],
  [1, opening(readTransaction)],
  [8, continueAnyReader],
  [0.5, abandonReader],
  [1, watch],
  [12, idle],
  [2, stall],
  [2, stallDuringSweep],
];

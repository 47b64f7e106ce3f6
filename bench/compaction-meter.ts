import { Compaction } from "../shared/node/compaction.ts";
import { SqliteStorage } from "../shared/storage/sqlite.ts";
import { BEGIN_LINE, roundLine } from "./lasting/rounds.ts";

/**
 * Loaded into a node or a Worker before its program. Prints a line for each round of compaction, with the time of its steps.
 * On Node a step that writes counts until its transaction is committed. A Durable Object commits out of a program's sight.
 */

const isNode = navigator.userAgent.startsWith("Node.js");

/** Processor time on Node. A Worker has only the clock, which runs during computing in a local runtime. */
function spentMs(): number {
  if (!isNode) return performance.now();
  const { user, system } = process.cpuUsage();
  return (user + system) / 1000;
}

const rounds = new WeakMap<Compaction, { from: number; spentMs: number; isSearching: boolean }>();
let afterCommit: (() => void) | null = null;

const { search, write } = Compaction.prototype;
const { transactionSync } = SqliteStorage.prototype;

function meteredSearch(this: Compaction): void {
  const round = rounds.get(this);
  const before = round?.isSearching ? spentMs() : 0;
  search.call(this);
  if (round?.isSearching) round.spentMs += spentMs() - before;
}

function meteredWrite(this: Compaction, begins: boolean): void {
  if (!begins && (!this.needsWrite || this.begins)) {
    write.call(this, begins);
    return;
  }
  const round = rounds.get(this) ?? { from: Date.now(), spentMs: 0, isSearching: false };
  if (!rounds.has(this)) console.log(BEGIN_LINE);
  rounds.set(this, round);
  round.isSearching = false;
  const before = spentMs();
  write.call(this, begins);
  round.isSearching = begins;
  const count = (): void => {
    round.spentMs += spentMs() - before;
    if (begins || (this.needsWrite && !this.begins)) return;
    rounds.delete(this);
    console.log(roundLine({ from: round.from, to: Date.now(), spentMs: round.spentMs }));
  };
  if (isNode) afterCommit = count;
  else count();
}

function meteredTransaction<Result>(this: SqliteStorage, work: () => Result): Result {
  const result = transactionSync.call(this, work) as Result;
  afterCommit?.();
  afterCommit = null;
  return result;
}

export function meterCompaction(): void {
  Compaction.prototype.search = meteredSearch;
  Compaction.prototype.write = meteredWrite;
  SqliteStorage.prototype.transactionSync = meteredTransaction;
}

if (isNode) meterCompaction();

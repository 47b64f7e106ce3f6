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

const rounds = new WeakMap<Compaction, { from: number; spentMs: number }>();
let afterCommit: (() => void) | null = null;

const { poll, write } = Compaction.prototype;
const { transactionSync } = SqliteStorage.prototype;

function meteredPoll(this: Compaction, now: number): void {
  const round = this.phase === "search" ? rounds.get(this) : undefined;
  const before = round === undefined ? 0 : spentMs();
  poll.call(this, now);
  if (round !== undefined) round.spentMs += spentMs() - before;
}

function meteredWrite(this: Compaction, isFlushed: boolean): void {
  if (!this.needsWrite) return;
  const round = rounds.get(this) ?? { from: Date.now(), spentMs: 0 };
  if (!rounds.has(this)) console.log(BEGIN_LINE);
  rounds.set(this, round);
  const before = spentMs();
  write.call(this, isFlushed);
  const count = (): void => {
    round.spentMs += spentMs() - before;
    if (this.phase !== "idle") return;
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
  Compaction.prototype.poll = meteredPoll;
  Compaction.prototype.write = meteredWrite;
  SqliteStorage.prototype.transactionSync = meteredTransaction;
}

if (isNode) meterCompaction();

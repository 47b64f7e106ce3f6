import { mkdtempDisposableSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { DatabaseSync } from "node:sqlite";
import { openNodeStorage } from "../ec2-node/disk/storage.ts";
import type { UncountedEntry } from "../shared/storage/entry.ts";
import { LogStore } from "../shared/storage/log-store.ts";
import { inTurn, median, quantiles } from "./figures.ts";
import { readFlags } from "./flags.ts";

const USAGE = `npx node bench/durable-groups.ts [--rounds 5] [--seconds 2]

What a durable group of entries costs the event loop: with the node's storage, which syncs beside the loop, and with SQLite's
"synchronous=FULL", which syncs on it. The two take turns, round by round.`;

const { rounds, seconds } = readFlags(USAGE, { rounds: 5, seconds: 2 });
const body = new Uint8Array(256).fill(120);

interface Round {
  /** For each group, how long the event loop was blocked. */
  readonly blockedMs: number[];
  /** For each group, the time from its start until it is durable. */
  readonly latencyMs: number[];
  readonly groupsPerSecond: number;
}

/** Writes groups one after the other. `write` blocks the event loop, `settle` does not. */
async function run(write: () => void, settle: () => Promise<void>): Promise<Round> {
  const blockedMs: number[] = [];
  const latencyMs: number[] = [];
  const begin = performance.now();
  while (performance.now() - begin < 1000 * seconds) {
    const start = performance.now();
    write();
    blockedMs.push(performance.now() - start);
    await settle();
    latencyMs.push(performance.now() - start);
  }
  return { blockedMs, latencyMs, groupsPerSecond: (blockedMs.length * 1000) / (performance.now() - begin) };
}

async function besideTheLoop(directory: string, size: number): Promise<Round> {
  const storage = openNodeStorage(directory);
  const log = LogStore.open(storage, { id: "A", mintStoreId: () => "bench" });
  storage.transactionSync(() => log.saveHardState({ term: 1, votedFor: null }));
  const write = () =>
    storage.transactionSync(() => {
      const entries = Array.from({ length: size }, (_, i): UncountedEntry => {
        const data = { time: 1, origin: null, schema: 1, bytes: body };
        return { index: log.lastIndex + 1 + i, term: 1, kind: "command", size: body.length, data };
      });
      log.append(entries);
    });
  try {
    return await run(write, () => storage.sync());
  } finally {
    await storage.close();
  }
}

async function onTheLoop(directory: string, size: number): Promise<Round> {
  using database = new DatabaseSync(join(directory, "full.sqlite"));
  database.exec(
    "PRAGMA journal_mode=WAL; PRAGMA synchronous=FULL; CREATE TABLE entries (idx INTEGER PRIMARY KEY, body BLOB)",
  );
  const insert = database.prepare("INSERT INTO entries (body) VALUES (?)");
  const write = () => {
    database.exec("BEGIN");
    for (let i = 0; i < size; i++) insert.run(body);
    database.exec("COMMIT");
  };
  return await run(write, () => Promise.resolve());
}

const ways = [
  { name: "beside the loop", write: besideTheLoop },
  { name: "synchronous=FULL", write: onTheLoop },
];
for (const size of [1, 64]) {
  const results = await inTurn(ways, rounds, async ({ write }) => {
    using directory = mkdtempDisposableSync(join(tmpdir(), "raft-lite-bench-"));
    return await write(directory.path, size);
  });
  console.log(`groups of ${size} (256 bytes each), ${rounds} rounds of ${seconds} s`);
  for (const [{ name }, all] of results) {
    const shown = (times: readonly number[]) => quantiles(times, 0.5, 0.99, 1).map((ms) => ms.toFixed(3));
    const [blocked, blockedP99, most] = shown(all.flatMap(({ blockedMs }) => blockedMs));
    const [latency, latencyP99] = shown(all.flatMap(({ latencyMs }) => latencyMs));
    const rate = Math.round(median(all.map(({ groupsPerSecond }) => groupsPerSecond)));
    console.log(
      `  ${name.padEnd(18)} loop blocked p50 ${blocked} p99 ${blockedP99} max ${most} ms; ` +
        `durable after p50 ${latency} p99 ${latencyP99} ms; ${rate} groups/s`,
    );
  }
}

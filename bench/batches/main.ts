import { randomUUID } from "node:crypto";
import { readFile, rm } from "node:fs/promises";
import { loadavg } from "node:os";
import { join, resolve } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { createClient } from "../../ec2-node/client/client.ts";
import { until } from "../../test/support/until.ts";
import { inTurn, rangeText, spread, sum, whole } from "../support/figures.ts";
import { readFlags, refuse } from "../support/flags.ts";
import { markdownHead, markdownRow } from "../support/tables.ts";
import { MEMBERS, RaftLiteCluster } from "../systems/clusters.ts";

const USAGE = `npm run bench -- batches [--against DIRECTORY] [--keys sorted,random] [--batches 50] [--puts 4000] [--rounds 3]

Sends all batches concurrently to a new three-node cluster and measures the CPU time of the longest event loop turn on any node.
--against also measures another installed checkout. Exits with code 1 if, in this checkout, an election occurs or a turn exceeds
150 ms. On a loaded machine, set RAFT_ELECTION_TIMEOUT=5000-10000 and compare CPU times.`;

const flags = readFlags(USAGE, { against: "", keys: "sorted,random", batches: 50, puts: 4000, rounds: 3 });

const MAX_TURN_MS = 150;
/** The last flush comes up to a second after the last write. */
const LAST_FLUSH_MS = 1200;
const THIS_CHECKOUT = resolve(import.meta.dirname, "../..");

type KeyOf = (position: number) => string;

const KEYS = new Map<string, KeyOf>([
  ["sorted", (position) => String(position).padStart(36, "0")],
  ["random", () => randomUUID()],
]);

interface Figures {
  readonly turnMs: number;
  readonly putsPerSecond: number;
  readonly cpuMs: number;
  readonly elections: number;
}

class ProbedCluster extends RaftLiteCluster {
  protected override commandLine(member: number): readonly [string, readonly string[]] {
    const [command, args] = super.commandLine(member);
    return [command, ["--import", import.meta.resolve("./turn-probe.ts"), ...args]];
  }

  /** Resolves with the longest turn of any member since the previous call. */
  async takeLongestTurnMs(): Promise<number> {
    const turns = MEMBERS.map(async (member) => {
      const file = join(this.directory, `turn-${this.pid(member)}`);
      await rm(file, { force: true });
      process.kill(this.pid(member), "SIGUSR2");
      return Number(
        await until("the probe has reported", async () => (await readFile(file, "utf8")) || null),
      );
    });
    return Math.max(...(await Promise.all(turns)));
  }
}

async function measure(checkout: string, keyOf: KeyOf): Promise<Figures> {
  const batches = Array.from({ length: flags.batches }, (_, batch) =>
    Array.from({ length: flags.puts }, (_, at) => ({ put: keyOf(batch * flags.puts + at), value: "x" })),
  );
  await using cluster = new ProbedCluster();
  cluster.checkout = checkout;
  const client = createClient({ nodes: cluster.urls(await cluster.start()) });
  await client.put("first", "x");
  const term = await cluster.term();
  await cluster.takeLongestTurnMs();
  const cpuUs = cluster.cpuUs();
  const startedAt = performance.now();
  await Promise.all(batches.map((batch) => client.batch(batch, { timeoutMs: 60_000 })));
  const seconds = (performance.now() - startedAt) / 1000;
  // A linearizable read returns once its member has applied all batches.
  for (const member of MEMBERS) await createClient({ nodes: cluster.urls(member) }).get("first");
  await sleep(LAST_FLUSH_MS);
  await cluster.idle();
  return {
    turnMs: await cluster.takeLongestTurnMs(),
    putsPerSecond: (flags.batches * flags.puts) / seconds,
    cpuMs: (cluster.cpuUs() - cpuUs) / 1000,
    elections: (await cluster.term()) - term,
  };
}

const checkouts = flags.against === "" ? [THIS_CHECKOUT] : [THIS_CHECKOUT, resolve(flags.against)];
const orders = flags.keys.split(",");
if (!orders.every((order) => KEYS.has(order)))
  refuse(`--keys takes sorted and random, not ${flags.keys}`, USAGE);
console.log(
  markdownHead(["Keys", "Checkout", "Longest turn (ms)", "Puts per second", "CPU time (ms)", "Elections"]),
);
for (const order of orders) {
  const results = await inTurn(checkouts, flags.rounds, (checkout) => measure(checkout, KEYS.get(order)!));
  for (const [checkout, rounds] of results) {
    const ranges = (["turnMs", "putsPerSecond", "cpuMs"] as const).map((name) =>
      rangeText(spread(rounds.map((round) => round[name])), whole),
    );
    console.log(markdownRow([order, checkout, ...ranges, sum(rounds.map(({ elections }) => elections))]));
  }
  if (results.get(THIS_CHECKOUT)!.some(({ turnMs, elections }) => turnMs > MAX_TURN_MS || elections > 0))
    process.exitCode = 1;
}
console.log(`\nLoad average: ${loadavg()[0]!.toFixed(1)}.`);
if (process.exitCode === 1) console.log(`FAILED: an election occurred, or a turn exceeded ${MAX_TURN_MS} ms`);

import { call } from "../test/support/process/http.ts";
import { Sandbox } from "../test/support/process/sandbox.ts";
import { MiniflareEdge } from "../test/system/edge/support/miniflare-edge.ts";
import { countsOf, difference, total } from "../test/system/edge/support/object-counts.ts";
import { EdgeCommands } from "./edge-commands.ts";
import { inTurn, median, quantiles, rangeText, spread } from "./figures.ts";
import { readFlags } from "./flags.ts";
import { markdownHead, markdownRow } from "./tables.ts";

const USAGE = `npm run bench:edge [-- --commands 1000 --rounds 5]

Commands to three Durable Objects under Miniflare, with all clients on this machine. The calls and rows of a command are what the
platform bills. The times show what the software needs, without the distance between objects.`;

const SPEED = ["perSecond", "p50Ms", "p99Ms"] as const;
/** Of a command, at all objects together. */
const COSTS = ["calls", "callsWithEntries", "transactions", "rowsWritten"] as const;

type Round = Readonly<Record<(typeof SPEED)[number] | (typeof COSTS)[number], number>>;

const { commands, rounds } = readFlags(USAGE, { commands: 1000, rounds: 5 });
await using sandbox = new Sandbox();
await measureCommands();
await measureStubs();

async function measureCommands(): Promise<void> {
  // The timings that a deployed Worker has.
  const vars = { RAFT_HEARTBEAT: "500", RAFT_ELECTION_TIMEOUT: "2000-4000" };
  const edge = await MiniflareEdge.open(sandbox, {
    entry: "test/worker/support/counting-worker.ts",
    vars,
    wrapsCalls: false,
  });
  await edge.cluster.leader();
  await round(edge, 16);
  console.log(
    `POST /command, 256 bytes, ${commands} commands a round, ${rounds} rounds, median (min … max)\n`,
  );
  const perCommand = ["calls between objects a command", "of these with entries"];
  const ofAll = ["transactions a command, all objects", "rows written a command, all objects"];
  console.log(markdownHead(["clients", "commands/s", "p50 ms", "p99 ms", ...perCommand, ...ofAll]));
  for (const clients of [1, 16, 64]) {
    const all: Round[] = [];
    for (let n = 0; n < rounds; n++) all.push(await round(edge, clients));
    const figures = SPEED.map((name) =>
      rangeText(spread(all.map((one) => one[name])), (figure) => figure.toFixed(figure < 100 ? 1 : 0)),
    );
    const costs = COSTS.map((name) => median(all.map((one) => one[name])).toFixed(2));
    console.log(markdownRow([clients, ...figures, ...costs]));
  }
  await edge.stop();
}

async function round(edge: MiniflareEdge, clients: number): Promise<Round> {
  const client = new EdgeCommands(edge, clients);
  const before = await countsOf(edge);
  const startedAt = performance.now();
  const latencies = await client.sendMany(commands);
  const elapsedMs = performance.now() - startedAt;
  client.close();
  const spent = total(difference(await countsOf(edge), before));
  const [p50Ms = 0, p99Ms = 0] = quantiles(latencies, 0.5, 0.99);
  const costs = Object.fromEntries(COSTS.map((name) => [name, spent[name] / commands]));
  return { perSecond: (1000 * commands) / elapsedMs, p50Ms, p99Ms, ...costs } as Round;
}

/** One object calls another, in turn by RPC and by fetch. */
async function measureStubs(): Promise<void> {
  const edge = await MiniflareEdge.open(sandbox, {
    entry: "test/worker/support/echo-worker.ts",
    wrapsCalls: false,
  });
  const count = 1000;
  console.log(`\n${count} calls from object to object, one after the other, ${rounds} rounds by turns\n`);
  console.log(markdownHead(["body", "by RPC, ms a call", "by fetch, ms a call"]));
  for (const bytes of [400, 40_000]) {
    const took = await inTurn(["rpc", "fetch"], rounds + 1, async (way) => {
      const at = performance.now();
      const { status, text } = await call(`${edge.url}/${way}/${count}/${bytes}`);
      if (status !== 200) throw new Error(`${way}: ${status} ${text}`);
      return (performance.now() - at) / count;
    });
    // The first of each warms up.
    const cells = [...took.values()].map((times) => rangeText(spread(times.slice(1)), (ms) => ms.toFixed(3)));
    console.log(markdownRow([`${bytes} bytes`, ...cells]));
  }
}

import { existsSync, mkdirSync, mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join, resolve } from "node:path";
import { hasCommit, unpackCommit } from "../test/system/compat/support/release.ts";
import { RaftLiteCluster } from "./clusters.ts";
import { inTurn, rangeText, spread, whole } from "./figures.ts";
import { readFlags, refuse } from "./flags.ts";
import { PUT } from "./requests.ts";
import type { Sample } from "./speed.ts";
import { measureOnce } from "./speed.ts";
import { markdownHead, markdownRow } from "./tables.ts";

const USAGE = `npm run bench -- cold [--with HEAD,../other-checkout] [--clients 64] [--rounds 4]

The first puts to fresh clusters of this checkout, and of other commits or checkouts. Each round starts one cluster of each.
The figures are medians, with their ranges. Linux only.`;

const flags = readFlags(USAGE, { with: "HEAD", clients: 64, rounds: 4 });
const others = flags.with.split(",");

const isCheckout = (name: string): boolean => existsSync(join(name, "bin/raft-lite.js"));
const unknown = others.find((name) => !isCheckout(name) && !hasCommit(name));
if (unknown !== undefined) refuse(`--with: "${unknown}" is neither a checkout nor a commit here`, USAGE);

using cleanUp = new DisposableStack();
const scratch = cleanUp.adopt(mkdtempSync(join(tmpdir(), "raft-lite-bench-")), (folder) =>
  rmSync(folder, { recursive: true, force: true }),
);

function checkoutOf(name: string, position: number): string {
  if (isCheckout(name)) return resolve(name);
  const folder = join(scratch, String(position));
  mkdirSync(folder);
  unpackCommit(name, folder);
  return folder;
}

/** Starts a cluster, and measures it for each of the times in a row. */
async function measureFresh(checkout: string, roundsMs: readonly number[]): Promise<Sample[]> {
  await using cluster = new RaftLiteCluster();
  cluster.checkout = checkout;
  await cluster.start();
  const scenario = { workload: PUT, clients: flags.clients, at: "leader" } as const;
  const samples: Sample[] = [];
  for (const roundMs of roundsMs)
    samples.push(await measureOnce(cluster, scenario, { warmUpMs: 0, roundMs }));
  return samples;
}

const own = { title: "this checkout", checkout: resolve(import.meta.dirname, "..") };
const ways = [own, ...others.map((title, position) => ({ title, checkout: checkoutOf(title, position) }))];
// The load generator is cold too.
await measureFresh(own.checkout, [1000]);
const results = await inTurn(ways, flags.rounds, ({ checkout }) => measureFresh(checkout, [1000, 2000]));

console.log(
  markdownHead(["", "first second, µs a put", "puts a second", "next two, µs a put", "puts a second"]),
);
for (const [{ title }, rounds] of results) {
  if (rounds.flat().some(({ failed }) => failed > 0)) process.exitCode = 1;
  const cells = [0, 1].flatMap((period) => {
    const samples = rounds.map((round) => round[period]!);
    const times = samples.map(({ serversUs }) => serversUs);
    return [times, samples.map(({ perSecond }) => perSecond)].map((all) => rangeText(spread(all), whole));
  });
  console.log(markdownRow([title, ...cells]));
}

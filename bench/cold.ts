import type { Contender } from "./contenders.ts";
import { contendersOf } from "./contenders.ts";
import { inTurn, rangeText, spread, whole } from "./figures.ts";
import { readFlags } from "./flags.ts";
import { PUT } from "./requests.ts";
import type { Sample } from "./speed.ts";
import { measureOnce } from "./speed.ts";
import { markdownHead, markdownRow } from "./tables.ts";

const USAGE = `npm run bench -- cold [--with HEAD,../other-checkout] [--clients 64] [--rounds 4]

The first puts to fresh clusters of this checkout, and of other commits or checkouts. Each round starts one cluster of each.
The figures are medians, with their ranges. Linux only.`;

const flags = readFlags(USAGE, { with: "HEAD", clients: 64, rounds: 4 });
const contenders = contendersOf({ ...flags, beside: "none" }, USAGE);

/** Starts a cluster, and measures it for each of the times in a row. */
async function measureFresh(contender: Contender, roundsMs: readonly number[]): Promise<Sample[]> {
  await using cluster = contender.create();
  await cluster.start(0);
  const scenario = { workload: PUT, clients: flags.clients, at: "leader" } as const;
  const samples: Sample[] = [];
  for (const roundMs of roundsMs)
    samples.push(await measureOnce(cluster, scenario, { warmUpMs: 0, roundMs }));
  return samples;
}

// The load generator is cold too.
await measureFresh(contenders[0]!, [1000]);
const results = await inTurn(contenders, flags.rounds, (contender) => measureFresh(contender, [1000, 2000]));

console.log(
  markdownHead(["", "first second, µs a put", "puts a second", "next two, µs a put", "puts a second"]),
);
for (const [{ name }, rounds] of results) {
  if (rounds.flat().some(({ failed }) => failed > 0)) process.exitCode = 1;
  const cells = [0, 1].flatMap((period) => {
    const samples = rounds.map((round) => round[period]!);
    const times = samples.map(({ serversUs }) => serversUs);
    return [times, samples.map(({ perSecond }) => perSecond)].map((all) => rangeText(spread(all), whole));
  });
  console.log(markdownRow([name, ...cells]));
}

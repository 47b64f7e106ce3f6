import { readFileSync, rmSync } from "node:fs";
import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { MEMBERS, RaftLiteCluster } from "./clusters.ts";
import { heavyRequests } from "./heavy-requests.ts";
import { measureAll, otherPuts, sendBeside, WARM_UP_MS } from "./heavy-run.ts";
import { holdFile } from "./loop-watch.ts";
import { forgetMostMemory, memoryOf } from "./process-usage.ts";

const USAGE = `npm run bench -- heavy [--only TEXT] [--scale 0.1]

What requests that ask for a lot cost the nodes and their other clients. Each is sent to three fresh nodes on this machine,
beside four clients that put. Linux only.`;

await measureAll(USAGE, heavyRequests, ["longest hold of a loop", "more memory"], async (heavy, scale) => {
  await using cluster = new RaftLiteCluster("--import", join(import.meta.dirname, "loop-watch.ts"));
  const port = cluster.port(await cluster.start());
  const send = await heavy.prepare(port, scale);
  await cluster.ready();
  const term = await cluster.term();
  const calmMs = await otherPuts(port, WARM_UP_MS);
  await longestHold(cluster);
  const before = MEMBERS.map((member) => memoryOf(cluster.pid(member)).now);
  for (const member of MEMBERS) forgetMostMemory(cluster.pid(member));
  const beside = await sendBeside(port, send);
  const heldMs = await longestHold(cluster);
  const more = MEMBERS.map((member) => memoryOf(cluster.pid(member)).most - before[member]!);
  const cells = [`${heldMs.toFixed(0)} ms`, `${(Math.max(...more) / 1e6).toFixed(0)} MB`];
  return { ...beside, cells, calmMs, elections: (await cluster.term()) - term };
});

/** The longest time in milliseconds for which a node's event loop was held since the last call. */
async function longestHold(cluster: RaftLiteCluster): Promise<number> {
  const files = MEMBERS.map((member) => holdFile(cluster.pid(member)));
  for (const member of MEMBERS) cluster.end(member, "SIGUSR2");
  await sleep(500);
  const heldMs = files.map((file) => Number(readFileSync(file, "utf8")));
  for (const file of files) rmSync(file);
  return Math.max(...heldMs);
}

import { ClusterPage } from "../test/support/process/cluster-page.ts";
import { Sandbox } from "../test/support/process/sandbox.ts";
import { openBrowser } from "../test/support/process/web-browser.ts";
import { RaftLiteCluster } from "./clusters.ts";
import { rangeText, spread } from "./figures.ts";
import { readFlags } from "./flags.ts";
import { PUT } from "./requests.ts";
import { measureOnce } from "./speed.ts";

const USAGE = `npx node bench/page.ts [--pairs 10] [--seconds 3]

What an open page costs: the processor time of a put at all three nodes, at 64 clients, with the page in Chromium and without.`;

const { pairs, seconds } = readFlags(USAGE, { pairs: 10, seconds: 3 });
await using sandbox = new Sandbox();
await using cluster = new RaftLiteCluster();
await cluster.start();
const seen = await ClusterPage.open(await openBrowser(sandbox), "about:blank");

async function putUs(isOpen: boolean, warmUpMs = 500): Promise<number> {
  await seen.page.goto(isOpen ? `http://127.0.0.1:${cluster.port(0)}/` : "about:blank");
  if (isOpen) await seen.leader();
  const times = { warmUpMs, roundMs: seconds * 1000 };
  const { leaderUs, followersUs } = await measureOnce(
    cluster,
    { workload: PUT, clients: 64, at: "leader" },
    times,
  );
  return leaderUs + followersUs;
}

await putUs(true, 15_000);
const rises: number[] = [];
for (let pair = 0; pair < pairs; pair++) {
  const isOpenFirst = pair % 2 === 0;
  const [first, second] = [await putUs(isOpenFirst), await putUs(!isOpenFirst)];
  const [open, closed] = isOpenFirst ? [first, second] : [second, first];
  console.log(`${open.toFixed(1)} µs with the page, ${closed.toFixed(1)} µs without`);
  rises.push(100 * (open / closed - 1));
}
console.log(`more with the page: ${rangeText(spread(rises), (rise) => `${rise.toFixed(1)} %`)}`);

import { MiniflareEdge } from "../test/edge/support/miniflare-edge.ts";
import { Lab } from "../test/process/support/lab-room.ts";
import { heavyRequests } from "./heavy-requests.ts";
import { measureAll, otherPuts, sendBeside, WARM_UP_MS } from "./heavy-run.ts";
import { mostMemory } from "./isolate-memory.ts";

const USAGE = `npx node bench/heavy-edge.ts [--only TEXT] [--scale 0.1]

What requests that ask for a lot cost three Durable Objects under Miniflare, which share one isolate, beside four clients that
put.`;

/** As a deployed Worker has them. */
const TIMINGS = { RAFT_HEARTBEAT: "500", RAFT_ELECTION_TIMEOUT: "2000-4000" };

const requests = heavyRequests.filter(({ concernsSockets }) => !concernsSockets);
await measureAll(USAGE, requests, ["memory at most"], async (heavy, scale) => {
  await using lab = new Lab();
  const [inspectorPort] = (await lab.ports(1)) as [number];
  const edge = await MiniflareEdge.open(lab, { vars: TIMINGS, inspectorPort });
  const termNow = async () => (await (await edge.cluster.leader()).status("?log=0")).term;
  const term = await termNow();
  const port = Number(new URL(edge.url).port);
  const send = await heavy.prepare(port, scale);
  const calmMs = await otherPuts(port, WARM_UP_MS);
  const { most, result } = await mostMemory(inspectorPort, () => sendBeside(port, send));
  const cells = [`${(most / 1e6).toFixed(0)} MB`];
  return { ...result, cells, calmMs, elections: (await termNow()) - term };
});
process.exit();

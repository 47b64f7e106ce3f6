import { CHECKOUT, Sandbox } from "../test/support/process/sandbox.ts";
import { MiniflareEdge } from "../test/system/edge/support/miniflare-edge.ts";
import type { HeavyRequest } from "./heavy-requests.ts";
import { heavyRequests } from "./heavy-requests.ts";
import { measureAll, otherPuts, sendBeside, WARM_UP_MS } from "./heavy-run.ts";
import { Isolate, NAME_TASKS } from "./isolate.ts";
import { executeMany, writeCommandsWorker } from "./many-commands.ts";
import { KEY_COUNT, VALUE_BYTES } from "./requests.ts";

const USAGE = `npm run bench -- heavy-edge [--only TEXT] [--scale 0.1]

What requests that ask for a lot cost three Durable Objects under Miniflare, which share one isolate, beside four clients that
put. Each request is sent to two clusters: one is timed, the other is watched by a debugger.`;

/** As a deployed Worker has them. */
const TIMINGS = { RAFT_HEARTBEAT: "500", RAFT_ELECTION_TIMEOUT: "2000-4000" };

/** Prepares the request on a new cluster, and measures there. */
async function onFreshCluster<Figures>(
  heavy: HeavyRequest,
  scale: number,
  inspectorPort: number | null,
  measure: (port: number, send: () => Promise<unknown>) => Promise<Figures>,
): Promise<Figures & { readonly elections: number }> {
  await using sandbox = new Sandbox();
  const entry = writeCommandsWorker(sandbox, CHECKOUT, inspectorPort === null ? "" : NAME_TASKS);
  const edge = await MiniflareEdge.open(sandbox, { entry, vars: TIMINGS, inspectorPort, wrapsCalls: false });
  const { url } = await edge.cluster.leader();
  const termNow = async () => (await (await edge.cluster.leader()).status("?log=0")).term;
  const term = await termNow();
  const port = Number(new URL(edge.url).port);
  const send = await heavy.prepare(port, scale, (count) => executeMany(url, count, KEY_COUNT, VALUE_BYTES));
  return { ...(await measure(port, send)), elections: (await termNow()) - term };
}

const requests = heavyRequests.filter(({ concernsSockets }) => !concernsSockets);
await measureAll(USAGE, requests, ["longest hold", "memory at most"], async (heavy, scale) => {
  const timed = await onFreshCluster(heavy, scale, null, async (port, send) => {
    return { calmMs: await otherPuts(port, WARM_UP_MS), ...(await sendBeside(port, send)) };
  });
  await using sandbox = new Sandbox();
  const [inspectorPort] = (await sandbox.ports(1)) as [number];
  const { cells, elections } = await onFreshCluster(heavy, scale, inspectorPort, async (port, send) => {
    using isolate = await Isolate.attach(inspectorPort);
    let holdMs = 0;
    const bytes = await isolate.mostMemory(async () => {
      holdMs = await isolate.longestHold(() => sendBeside(port, send));
    });
    return { cells: [`${holdMs.toFixed(0)} ms`, `${(bytes / 1e6).toFixed(0)} MB`] };
  });
  return { ...timed, cells, elections: timed.elections + elections };
});
process.exit();

import { once } from "node:events";
import type { AddressInfo } from "node:net";
import { connect, createServer } from "node:net";
import type { Contender } from "./contenders.ts";
import { withClusters } from "./contenders.ts";
import { median } from "./figures.ts";
import { openRelay } from "./relay.ts";
import type { Scenario } from "./requests.ts";
import { PUT, READ } from "./requests.ts";
import type { Distance, SpeedRow } from "./results.ts";
import { CONSUL } from "./results.ts";
import { fillKeys, measureOnce, measureSpeed } from "./speed.ts";
import { hasNetworkNamespaces } from "./systems/consul.ts";

/** Latency when the members are a round trip apart, and the clients are next to the member that they call. */

const ROUND_TRIP_MS = 20;
const CLIENTS = 16;
/** Few, because a put takes long here. */
const KEYS = 640;
const SCENARIOS: readonly Scenario[] = [
  { workload: { ...PUT, keys: KEYS }, clients: CLIENTS, at: "leader" },
  { workload: { ...READ, keys: KEYS }, clients: CLIENTS, at: "leader" },
  { workload: { ...PUT, keys: KEYS }, clients: CLIENTS, at: "follower" },
];
/** Many clients, so that V8 compiles the code of all nodes soon. */
const WARM_UP: Scenario = { workload: PUT, clients: 96, at: "all" };
/** Short rounds are enough, because the time is spent waiting and varies little. */
const TIMES = { roundMs: 400, warmUpMs: 150, firstWarmUpMs: 400 };

export async function measureDistance(
  contenders: readonly Contender[],
  rounds: number,
  progress: (line: string) => void,
): Promise<Distance> {
  const able = contenders.filter(({ name }) => name !== CONSUL || hasNetworkNamespaces());
  if (able.length < contenders.length)
    progress("distant Consul needs unshare, nsenter and ip: it is left out");
  const echoMs = await measureEcho();
  const rows = await withClusters(
    able,
    async (clusters) => {
      for (const cluster of clusters) {
        await fillKeys(cluster, KEYS);
        if (cluster.warmsUp) await measureOnce(cluster, WARM_UP, { warmUpMs: 0, roundMs: 2000 });
      }
      const measured: SpeedRow[] = [];
      for (const scenario of SCENARIOS)
        measured.push(await measureSpeed(clusters, scenario, { ...TIMES, rounds }, progress));
      return measured;
    },
    ROUND_TRIP_MS,
  );
  for (const [name, { p50Ms }] of Object.entries(rows[0]!.systems)) {
    if (p50Ms.median < 0.9 * ROUND_TRIP_MS) throw new Error(`the members of ${name} bypass the relay`);
  }
  return { roundTripMs: ROUND_TRIP_MS, echoMs, rows };
}

/** The round trip that a relay really gives on this machine. */
async function measureEcho(): Promise<number> {
  const echo = createServer({ noDelay: true }, (socket) => socket.pipe(socket));
  await once(echo.listen(0, "127.0.0.1"), "listening");
  const relay = await openRelay({
    from: 0,
    to: (echo.address() as AddressInfo).port,
    delayMs: ROUND_TRIP_MS / 2,
  });
  const socket = connect({ host: "127.0.0.1", port: (relay.address() as AddressInfo).port, noDelay: true });
  const times: number[] = [];
  while (times.length < 15) {
    const sentAt = performance.now();
    socket.write("?");
    await once(socket, "data");
    times.push(performance.now() - sentAt);
  }
  socket.end();
  relay.close();
  echo.close();
  return median(times);
}

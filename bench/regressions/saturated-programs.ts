import type { Client } from "../../shared/client/client.ts";
import { VirtualCluster } from "../virtual/cluster.ts";
import { now, sleep } from "../virtual/time.ts";
import type { Program, Waits } from "./program.ts";
import { inParallel } from "./program.ts";

/** The other program's callers alone make each request wait 300 ms for the leader's CPU. */
const REQUEST_CPU_MS = 5;
const OTHER_CALLERS = 60;
const WRITERS = 20;
const WRITES = 160;
const HEAD_START_MS = 1000;

type Call = (client: Client, number: number) => Promise<unknown>;

const keys =
  (count: number): Call =>
  (client, number) =>
    client.batch(Array.from({ length: count }, (_, at) => ({ put: `batch/${number}/${at}`, value: "v" })));
const value =
  (kib: number): Call =>
  (client, number) =>
    client.put(`file/${number}`, "v".repeat(kib << 10));

/** The largest small writes, and the smallest large ones. */
const WRITE_KINDS: Readonly<Record<string, Call>> = {
  "16 keys": keys(16),
  "17 keys": keys(17),
  "16 KiB": value(16),
  "17 KiB": value(17),
};
const OTHER_CALLS: Readonly<Record<string, Call>> = {
  puts: (client, number) => client.put(`key/${number}`, "v"),
  gets: (client, number) => client.get(`key/${number}`),
};

/** Writes at a leader whose CPU another program saturates. */
export const SATURATED_PROGRAMS: readonly Program[] = Object.entries(WRITE_KINDS).flatMap(([kind, write]) =>
  Object.entries(OTHER_CALLS).map(([calls, call]) =>
    programOf(`Writes of ${kind}, CPU saturated by ${calls}`, write, call),
  ),
);

function programOf(name: string, write: Call, otherCall: Call): Program {
  return {
    name,
    async prepare(product) {
      const cluster = new VirtualCluster(product, { requestCpuMs: REQUEST_CPU_MS });
      await cluster.start();
      const [client, neighbor] = [cluster.client("Leader"), cluster.client("Leader")];
      // A client's first call also learns the node's clock and version.
      for (const one of [client, neighbor]) await one.put("greeting", "v");
      return {
        meter: cluster.meter,
        async run(): Promise<Waits> {
          let timeMs: number | undefined;
          let neighborMs = 0;
          const others = inParallel(OTHER_CALLERS, OTHER_CALLERS, async (number) => {
            while (timeMs === undefined) {
              const start = now();
              await otherCall(neighbor, number);
              neighborMs = Math.max(neighborMs, now() - start);
            }
          });
          await sleep(HEAD_START_MS);
          const start = now();
          await inParallel(WRITES, WRITERS, (number) => write(client, number));
          timeMs = now() - start;
          await others;
          return { timeMs, neighborMs };
        },
      };
    },
  };
}

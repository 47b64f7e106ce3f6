import { setTimeout as sleep } from "node:timers/promises";
import type { BenchCluster } from "./clusters.ts";
import { load } from "./load.ts";
import { memoryOf } from "./process-usage.ts";
import { KEY_COUNT, TRANSACTION } from "./requests.ts";
import type { MemoryRow } from "./results.ts";

const CLIENTS = 16;
/** Time for work that is still under way after the last answer. */
const SETTLE_MS = 1000;
const WITHIN_MS = 30 * 60_000;

/** Resident memory of fresh members, and after so many puts. */
export async function measureMemory(cluster: BenchCluster, puts: number): Promise<MemoryRow> {
  const { putsPerWrite } = TRANSACTION;
  const leader = await cluster.ready();
  const members = [leader, (leader + 1) % 3, (leader + 2) % 3];
  const mebibytes = (which: "now" | "most") =>
    members.map((member) => memoryOf(cluster.pid(member))[which] / 2 ** 20);
  const freshMiB = mebibytes("now");
  const ports = [cluster.port(leader)];
  const requests = Math.ceil(puts / putsPerWrite);
  const job = { dialect: cluster.dialect, workload: TRANSACTION, ports, clients: CLIENTS, requests };
  const { count, failure } = await load({ ...job, warmUpMs: 0, measureMs: WITHIN_MS });
  if (failure !== null) throw new Error(`${cluster.name}: ${failure}`);
  await sleep(SETTLE_MS);
  return {
    system: cluster.name,
    puts: count * putsPerWrite,
    keys: KEY_COUNT,
    putsPerWrite,
    freshMiB,
    afterMiB: mebibytes("now"),
    mostMiB: mebibytes("most"),
  };
}

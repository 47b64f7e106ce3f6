import { expect, test } from "vitest";
import { MAX_PIPELINED_RPCS } from "../../../shared/replica/ports.ts";
import { MachineClock } from "../../../sim/cluster/machine-clock.ts";
import type { Endpoint } from "../../../sim/cluster/network.ts";
import { SimulatedNetwork } from "../../../sim/cluster/network.ts";
import { Scheduler } from "../../../sim/cluster/scheduler.ts";
import { createSimulatedTransport } from "../../../sim/cluster/simulated-transport.ts";
import { Counts } from "../../../sim/counts.ts";
import { Random } from "../../../sim/random.ts";

const ADDRESS = "http://b.example";
const silent = (id: string): Endpoint => ({ id, port: "silent", receive() {}, connectionClosed() {} });

test("too many RPCs on one stream fail the simulation, even though the node catches RPC errors", async () => {
  const scheduler = new Scheduler(20);
  const counts = new Counts();
  const network = new SimulatedNetwork(scheduler, new Random(1, "transport"), counts, {
    ...{ minDelayMs: 1, maxDelayMs: 1 },
    ...{ lossRate: 0, duplicateRate: 0, longDelayRate: 0, longDelayMs: 0 },
  });
  network.add(silent("B"), [ADDRESS]);
  const transport = createSimulatedTransport(
    silent("A"),
    new MachineClock(scheduler, { rate: 1, offsetMs: 0 }),
    { deliver: (task) => task() },
    { scheduler, network, counts, observer: { leaves() {} } },
    true,
  );
  const post = async () => transport.post(ADDRESS, "{}", 100, "entries");
  const runCalls = async (count: number) => {
    for (let call = 0; call < count; call++) post().catch(() => {});
    while (await scheduler.step());
  };
  await runCalls(MAX_PIPELINED_RPCS);
  await expect(runCalls(MAX_PIPELINED_RPCS + 1)).rejects.toThrow("A pipelines too many calls");
});

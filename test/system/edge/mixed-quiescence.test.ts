import { setTimeout as sleep } from "node:timers/promises";
import { expect } from "vitest";
import type { MixedOptions } from "../../support/edge/mixed-cluster.ts";
import { MixedCluster } from "../../support/edge/mixed-cluster.ts";
import { countsOf, difference } from "../../support/edge/object-counts.ts";
import { post } from "../../support/process/http.ts";
import { allQuiesced } from "../../support/process/quiescence.ts";
import type { Sandbox } from "../../support/process/sandbox-test.ts";
import { test } from "../../support/process/sandbox-test.ts";
import { until } from "../../support/until.ts";

/**
 * Tests that Durable Objects and processes quiesce together, based only on the leader's setting. Traffic is
 * counted outside the nodes.
 */

const IDLE_MS = 5_000;
const entry = "test/worker/support/counting-worker.ts";

/** Settings in which a process leads and has quiescence enabled. The Durable Objects have it disabled. */
const LED_BY_PROCESS = {
  vars: { RAFT_QUIESCE_AFTER: "off", RAFT_ELECTION_PRIORITY: "low" },
  words: ["--quiesce-after", "500"],
};
/** Settings in which a Durable Object leads and has quiescence enabled. */
const LED_BY_OBJECT = {
  vars: { RAFT_QUIESCE_AFTER: "500" },
  words: ["--election-priority", "low"],
};

async function open(sandbox: Sandbox, options: MixedOptions, leaders: string): Promise<MixedCluster> {
  const mixed = await MixedCluster.open(sandbox, { ...options, wired: true, entry });
  await until(`one of ${leaders} leads`, async () => leaders.includes((await mixed.cluster.leader()).id));
  return mixed;
}

/** Checks that no messages pass between any nodes, and that no alarm is set. */
async function expectSilence({ edge, wires, cluster }: MixedCluster): Promise<void> {
  await allQuiesced(cluster);
  // Wait first, because the last messages may still be in flight.
  const before = await until("the wires are still", async () => {
    const passed = wires.map((wire) => wire.passed);
    await sleep(200);
    const counts = await countsOf(edge);
    const isStill = wires.every((wire, at) => wire.passed === passed[at]);
    return isStill && [...counts.values()].every((one) => one.alarmIsPending === 0) && { passed, counts };
  });
  await sleep(IDLE_MS);
  expect(wires.map((wire) => wire.passed)).toEqual(before.passed);
  for (const [id, idle] of difference(await countsOf(edge), before.counts)) {
    expect(idle, id).toMatchObject({ calls: 0, alarmsSet: 0, rowsWritten: 0 });
  }
}

test.concurrent.for([
  { objects: "AB", processes: "C", ...LED_BY_PROCESS, leaders: "C" },
  { objects: "A", processes: "BC", ...LED_BY_PROCESS, leaders: "BC" },
  { objects: "AB", processes: "C", ...LED_BY_OBJECT, leaders: "AB" },
  { objects: "A", processes: "BC", ...LED_BY_OBJECT, leaders: "A" },
])(
  "a cluster of Durable Objects $objects and processes $processes quiesces and wakes (leader among $leaders)",
  async ({ leaders, ...options }, { sandbox }) => {
    const mixed = await open(sandbox, options, leaders);
    const { cluster } = mixed;
    const leader = await cluster.leader();
    const { term } = await leader.status();
    await leader.commandWithRetry("SET x=0");
    await expectSilence(mixed);
    // The node that receives a request wakes the nodes that it needs, whether it is a Durable Object or a process. No
    // election starts.
    for (const node of cluster.nodes) {
      await allQuiesced(cluster);
      expect((await post(`${node.url}/command`, { cmd: `SET x=${node.id}` })).status).toBe(200);
      await allQuiesced(cluster);
      expect(await node.get("x")).toBe(node.id);
    }
    expect(await leader.status()).toMatchObject({ state: "Leader", term });
    await expectSilence(mixed);

    await leader.kill();
    for (const node of cluster.running) {
      await node.commandWithRetry(`SET y=${node.id}`);
      expect(await node.get("y")).toBe(node.id);
    }
  },
);

import { expect } from "vitest";
import type { Cluster } from "./process/cluster.ts";
import { call } from "./process/http.ts";
import type { TestNode } from "./process/test-node.ts";
import { until } from "./until.ts";

export const QUOTA = 4_000_000;
const VALUE = "v".repeat(1000);
const BATCH = 100;

/** Fills a cluster to its quota and empties it five times. One member is away for three of them. No operator steps in. */
export async function fillAndEmpty(cluster: Cluster<TestNode>): Promise<void> {
  const node = await cluster.leader();
  const [away] = cluster.others(node) as [TestNode];
  const kept: string[] = [];
  /** The status of a request, which is repeated until its outcome is known. */
  const send = (method: string, path: string, body?: string) =>
    until(`${method} ${path}`, async () => {
      const { status } = await call(`${node.url}${path}`, { method, ...(body && { body }) });
      return status === 200 || status === 507 ? status : null;
    });
  const putBatch = async () => {
    const name = `${kept.length}`;
    const ops = Array.from({ length: BATCH }, (_, at) => ({ put: `data/${name}/${at}`, value: VALUE }));
    const body = JSON.stringify({ ops: [...ops, { put: `kept/${name}`, value: name }] });
    const isTaken = (await send("POST", "/v1/kv", body)) === 200;
    if (isTaken) kept.push(name);
    return isTaken;
  };

  for (let cycle = 0; cycle < 5; cycle++) {
    if (cycle === 1) await away.kill();
    const before = kept.length;
    const written = () => (kept.length - before) * BATCH * VALUE.length;
    while (written() < 0.7 * QUOTA)
      await until(`cycle ${cycle} takes more than ${written()} bytes`, putBatch);
    while (await putBatch()) expect(written()).toBeLessThan(QUOTA);
    if (cycle === 3) {
      // The stopped member restarts while the cluster is full.
      await away.start();
      await until("the member has caught up", async () => (await away.get(`data/${before}/0`)) === VALUE);
    }
    expect(await send("DELETE", "/v1/kv/data/?recurse")).toBe(200);
    for (const one of cluster.running) {
      await until(`${one.id} has its space back`, async () => {
        const { raft } = JSON.parse((await call(`${one.url}/status?log=0`)).text);
        return raft.disk.used < QUOTA / 4;
      });
    }
  }
  expect(away.lines.join("\n")).toContain("Installed a snapshot");
  for (const name of kept) expect(await away.get(`kept/${name}`)).toBe(name);
}

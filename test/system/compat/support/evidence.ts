import { expect } from "vitest";
import type { Verdict } from "../../../../shared/recording/verdict.ts";
import type { Cluster } from "../../../support/process/cluster.ts";
import { call } from "../../../support/process/http.ts";
import type { ProcessNode } from "../../../support/process/node.ts";
import type { Sandbox } from "../../../support/process/sandbox-test.ts";
import type { Writers } from "../../../support/process/writers.ts";

/**
 * Checks that no acknowledged write is lost, that all nodes return the same data, and that their recordings follow Raft's
 * rules.
 */
export async function expectSound(
  sandbox: Sandbox,
  cluster: Cluster<ProcessNode>,
  writers: Writers,
): Promise<void> {
  await writers.stop();
  await writers.expectNothingLost();
  const lists = await Promise.all(
    cluster.nodes.map(async ({ url, headers }) => (await call(`${url}/v1/kv/?recurse`, { headers })).text),
  );
  expect(JSON.parse(lists[0]!).length).toBeGreaterThanOrEqual(writers.acknowledged.length);
  expect(new Set(lists).size, "different lists of all keys").toBe(1);

  const verify = sandbox.raftLite("verify", ["verify", ".raft-lite", "--json"]);
  await verify.ended();
  expect((JSON.parse(verify.stdout) as Verdict).findings).toEqual([]);
}

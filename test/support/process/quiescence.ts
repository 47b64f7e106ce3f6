import { until } from "../until.ts";
import type { Cluster } from "./cluster.ts";
import { call } from "./http.ts";
import type { TestNode } from "./test-node.ts";

/** Waits until every running node reports that it is healthy and quiesced. The health check does not wake a node. */
export function allQuiesced(cluster: Cluster<TestNode>): Promise<true> {
  return until("all are quiet", async () => {
    for (const node of cluster.running) {
      const { status, text } = await call(`${node.url}/health`);
      const { ok, quiet } = JSON.parse(text) as { ok?: boolean; quiet?: boolean };
      if (status !== 200 || ok !== true || quiet !== true) return null;
    }
    return true;
  });
}

import { expect, test } from "vitest";
import { LabCluster } from "../../../cli/lab/cluster/cluster.ts";
import type { Clusters } from "../../../cli/lab/cluster/clusters.ts";
import { Observer } from "../../../cli/lab/cluster/observer.ts";
import { LabViolation } from "../../../cli/lab/evidence/rules.ts";
import { runScenarios } from "../../../cli/lab/run-scenarios.ts";

test.for([
  ["exit", "node A exited at 0.1 s (exit code 1): dial tcp: connection refused", false],
  ["silence", "node A did not respond to GET /status within 24.0 s: connection refused", true],
] as const)(
  "only a running node gets the hint that it may be slow to listen (symptom: %s)",
  async ([symptom, evidence, hasHint]) => {
    const done = () => Promise.resolve();
    const start = () => Promise.reject(new LabViolation("starts", evidence, { node: "A", symptom }));
    const harness = { urlOf: () => "", start, crash: done, isolate: done, close: done };
    const cluster = new LabCluster(harness, new Observer(12_000));
    const clusters = { all: [cluster], fresh: async () => cluster } as unknown as Clusters;
    await runScenarios(clusters, { isOwn: false, isInMemory: false }, ["election"]).next();
    const why = cluster.findings.unseen?.why;
    expect(why).toContain(evidence);
    expect(why?.includes("The process is running")).toBe(hasHint);
  },
);

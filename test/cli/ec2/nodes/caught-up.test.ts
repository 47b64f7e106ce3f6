import { expect, test } from "vitest";
import type { NodeHealth } from "../../../../cli/ec2/nodes/health.ts";
import { othersBehind } from "../../../../cli/ec2/nodes/health.ts";
import { assessCluster } from "../../../../cli/support/cluster/cluster-view.ts";
import { readStatus } from "../../../../cli/support/cluster/node-report.ts";

function node(id: string, raft: object): NodeHealth {
  const status = readStatus({ node: id, state: "Follower", term: 1, commitIndex: 0, log: [], raft });
  return { id, url: null, status, reason: "", lag: 60 };
}

test("a node that has been missing a few entries for a long time counts as behind", () => {
  const nodes = [node("A", {}), node("B", {}), node("C", { lacksEntries: true })];
  expect(othersBehind({ nodes, view: assessCluster([]), isUnreachable: false }, "A")).toEqual([
    "C is behind",
  ]);
});

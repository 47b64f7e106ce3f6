import { expect, test } from "vitest";
import type { KnownNode } from "../../../../shared/client/transport/nodes.ts";
import { Nodes } from "../../../../shared/client/transport/nodes.ts";

const threeNodes = () => new Nodes(["http://a", "http://b", "http://c"]);
const open = (nodes: Nodes, count: number, gapMs: number, from = 0) =>
  Array.from({ length: count }, (_, at) => nodes.pickForWatch(from + at * gapMs));
const switches = (picked: KnownNode[]) => picked.slice(1).filter((node, at) => node !== picked[at]).length;

test("a few watches take turns at the nodes, and so do many that open slowly", () => {
  expect(switches(open(threeNodes(), 60, 0))).toBe(59);
  expect(switches(open(threeNodes(), 1000, 2000))).toBe(999);
});

test("a burst of watches opens in long runs at one node, and still spreads over all nodes", () => {
  const nodes = threeNodes();
  const picked = open(nodes, 5000, 1);
  expect(switches(picked)).toBeLessThan(100);
  for (const node of nodes.all) expect(picked.filter((one) => one === node).length).toBeGreaterThan(1400);
  expect(switches(open(nodes, 6, 0, 7000))).toBe(5);
});

test("a run leaves a node that has failed", () => {
  const nodes = threeNodes();
  const failed = open(nodes, 100, 0).at(-1)!;
  nodes.recordFailure(failed, 0, 0);
  expect(open(nodes, 1000, 0)).not.toContain(failed);
});

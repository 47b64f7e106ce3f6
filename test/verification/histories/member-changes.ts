import type { Cluster } from "../../support/process/cluster.ts";
import { call } from "../../support/process/http.ts";
import type { TestNode } from "../../support/process/test-node.ts";
import { until } from "../../support/until.ts";
import type { Fault } from "./faults.ts";
import { oneByOne } from "./faults.ts";
import type { SteadyWrites } from "./steady-writes.ts";

/** The operations that add and remove nodes on one host. */
export interface MemberHost<Node extends TestNode> {
  /** Starts a new node that asks to join. */
  join(id: string, replaces: Node | null): Promise<Node>;
  /** Ends a node permanently. */
  kill(node: Node): Promise<void>;
  /** Resolves when a running node has acted on its removal. */
  left(node: Node): Promise<void>;
}

/** Returns three ways to replace a node. Clients and other faults reach the new node as soon as it starts. */
export function memberChanges<Node extends TestNode>(
  cluster: Cluster<Node>,
  host: MemberHost<Node>,
  writes: SteadyWrites,
): Fault<Node>[] {
  const join = async (replaces: Node | null) => {
    cluster.add(await host.join(`N${cluster.former.length + 1}`, replaces));
  };
  const untilGone = async (node: Node) => {
    await cluster.untilVoters(cluster.others(node));
    cluster.drop(node);
  };
  const changes: Record<string, (node: Node) => Promise<void>> = {
    "replaced dead": (node) =>
      writes.during(async () => {
        await host.kill(node);
        await join(node);
        await untilGone(node);
      }),
    async "replaced alive"(node) {
      await join(node);
      await untilGone(node);
      await host.left(node);
    },
    async "removed after a join"(node) {
      await join(null);
      await cluster.untilVoters(cluster.nodes);
      const url = `${cluster.others(node)[0]!.url}/v1/members/${node.id}`;
      await until(
        `the removal of ${node.id}`,
        async () => (await call(url, { method: "DELETE" })).status === 200,
      );
      await untilGone(node);
      await host.left(node);
    },
  };
  // Run one change at a time, because losing two of three nodes permanently would destroy the cluster.
  const inTurn = oneByOne<Node>();
  return Object.entries(changes).map(([name, change]) => ({
    name,
    lengthMs: [0, 0],
    once: true,
    strike: inTurn(change),
  }));
}

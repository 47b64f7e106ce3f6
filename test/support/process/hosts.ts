import { MiniflareEdge } from "../../system/edge/support/miniflare-edge.ts";
import type { Cluster } from "./cluster.ts";
import type { Sandbox } from "./sandbox.ts";
import type { TestNode } from "./test-node.ts";

/** A cluster of nodes A, B, … that run. */
export type StartCluster = (sandbox: Sandbox, ids: string) => Promise<Cluster<TestNode>>;

/** What the same tests run against. */
export const HOSTS: readonly (readonly [name: string, start: StartCluster])[] = [
  [
    "Node",
    async (sandbox, ids) => {
      const cluster = await sandbox.cluster(ids);
      cluster.start();
      return cluster;
    },
  ],
  [
    "workerd",
    async (sandbox, ids) => {
      const RAFT_NODES = [...ids].map((id) => `${id}=do`).join(",");
      return (await MiniflareEdge.open(sandbox, { vars: { RAFT_NODES } })).cluster;
    },
  ],
];

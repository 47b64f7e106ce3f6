import { until } from "../until.ts";
import { Cluster } from "./cluster.ts";
import type { ProcessNode } from "./node.ts";
import type { TcpProxy } from "./proxy.ts";
import type { Sandbox } from "./sandbox-test.ts";

/** A cluster whose nodes reach each other through one proxy for each direction. */
export interface WiredCluster {
  readonly cluster: Cluster;
  /**
   * Starts or restarts nodes, by default all, and waits until each has reached the others through its proxies. Before that,
   * a node takes a cut for a wrong peer list, and finds the peer at its own port.
   */
  start(nodes?: readonly ProcessNode[]): Promise<void>;
  /** Cuts both directions between two nodes: what is sent vanishes. */
  cut(one: ProcessNode, other: ProcessNode): void;
  heal(): void;
}

export async function wired(
  sandbox: Sandbox,
  ids: string,
  flags: readonly string[] = [],
): Promise<WiredCluster> {
  const ports = await sandbox.ports(ids.length);
  const wires = new Map<string, TcpProxy>();
  const words = new Map<string, readonly string[]>();
  for (const from of ids) {
    const others = [...ids].filter((id) => id !== from);
    for (const to of others) wires.set(from + to, await sandbox.proxy(ports[ids.indexOf(to)]!));
    const peers = others.map((to) => wires.get(from + to)!.url).join(",");
    words.set(from, [...flags, "--peers", peers]);
  }
  const nodes = [...ids].map((id, at) => sandbox.node({ id, port: ports[at]!, words: words.get(id)! }));
  const cluster = new Cluster(nodes);
  return {
    cluster,
    async start(starting = nodes) {
      const outgoing = starting.flatMap((from) =>
        cluster.others(from).map((to) => wires.get(from.id + to.id)!),
      );
      for (const wire of outgoing) wire.hasIntroduced = false;
      for (const node of starting) node.start();
      await until("a response on each wire", () => outgoing.every((wire) => wire.hasIntroduced));
    },
    cut(one, other) {
      wires.get(one.id + other.id)?.silence();
      wires.get(other.id + one.id)?.silence();
    },
    heal() {
      for (const wire of wires.values()) if (wire.wire === "silent") wire.heal();
    },
  };
}

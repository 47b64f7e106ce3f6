import { readdirSync, statSync } from "node:fs";
import { join } from "node:path";
import { Cluster } from "../../test/support/process/cluster.ts";
import type { ProcessNode } from "../../test/support/process/node.ts";
import type { Sandbox } from "../../test/support/process/sandbox.ts";
import { DEFAULT_TIMING } from "../../test/support/process/timings.ts";
import { ReleasedNode } from "../../test/system/compat/support/mixed-cluster.ts";
import type { Release } from "../../test/system/compat/support/release.ts";
import { PRESENT } from "../../test/system/compat/support/release.ts";
import { sum } from "../figures.ts";
import { memoryOf } from "../process-usage.ts";
import type { BenchHarness } from "./harness.ts";

const METERED = { env: { NODE_OPTIONS: `--import=${new URL("../compaction-meter.ts", import.meta.url)}` } };

/** Three processes. Their memory is the resident one. */
export async function openNodes(sandbox: Sandbox, release: Release): Promise<BenchHarness> {
  const ports = await sandbox.ports(3);
  const local = ["--host", "127.0.0.1", ...DEFAULT_TIMING];
  const nodes = ports.map((port, at) => {
    const peers = ports.filter((other) => other !== port).map((other) => `http://127.0.0.1:${other}`);
    const spec = { id: "ABC".charAt(at), port, words: [...local, "--peers", peers.join(",")] };
    return new ReleasedNode(sandbox, release, { ...spec, ...(release === PRESENT && METERED) });
  });
  const cluster = new Cluster(nodes);
  cluster.start();
  return {
    cluster,
    get lines() {
      return nodes.flatMap((node) => node.lines);
    },
    port: async () => (await cluster.leader()).port,
    storedBytes: () => nodes.map(bytesOf),
    async memoryAfter(work) {
      await work();
      return nodes.map((node) => memoryOf(node.process.pid).now);
    },
    async kill() {
      await Promise.all(nodes.map((node) => node.kill()));
    },
    async start() {
      for (const node of nodes) node.install(PRESENT);
      cluster.start();
    },
    async add() {
      const [port] = await sandbox.ports(1);
      const node = sandbox.node({ id: "D", port: port!, words: [...local, "--join", nodes[0]!.url] });
      node.start();
      return node;
    },
    limits: () => [],
  };
}

/** Recordings lie in a folder, and so are not counted. */
function bytesOf({ dataDirectory }: ProcessNode): number {
  const files = readdirSync(dataDirectory, { withFileTypes: true }).filter((entry) => entry.isFile());
  return sum(files.map(({ name }) => statSync(join(dataDirectory, name)).size));
}

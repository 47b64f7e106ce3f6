import { setTimeout as sleep } from "node:timers/promises";
import type { Random } from "../../../sim/random.ts";
import type { ProcessNode } from "../../support/process/node.ts";
import type { Sandbox } from "../../support/process/sandbox.ts";
import { DEFAULT_TIMING } from "../../support/process/timings.ts";
import type { WiredCluster } from "../../support/process/wires.ts";
import { wired } from "../../support/process/wires.ts";
import type { Fault } from "./faults.ts";
import { Faults } from "./faults.ts";
import type { HistoryHarness } from "./harness.ts";
import type { Incarnations } from "./incarnations.ts";
import type { MemberHost } from "./member-changes.ts";
import { memberChanges } from "./member-changes.ts";
import { SteadyWrites } from "./steady-writes.ts";

/** Three processes with a proxy on each link. They are killed, stopped, paused and partitioned. */
export async function processHarness(
  sandbox: Sandbox,
  random: Random,
  incarnations: Incarnations,
): Promise<HistoryHarness<ProcessNode>> {
  const network = await wired(sandbox, "ABC", drawTiming(random));
  const faults = new Faults(network.cluster, kinds(network, random, incarnations), random.fork("faults"));
  network.cluster.start();
  return { cluster: network.cluster, faults };
}

/** Processes that join, are replaced and are removed, and are killed meanwhile. */
export async function processMembersHarness(
  sandbox: Sandbox,
  random: Random,
  incarnations: Incarnations,
): Promise<HistoryHarness<ProcessNode>> {
  const flags = ["--host", "127.0.0.1", ...drawTiming(random)];
  const cluster = await sandbox.cluster("ABC", flags);
  const host: MemberHost<ProcessNode> = {
    async join(id, replaces) {
      const [port] = await sandbox.ports(1);
      const words = [...flags, "--join", cluster.nodes.map(({ url }) => url).join()];
      if (replaces !== null) words.push("--replace", replaces.id);
      const node = sandbox.node({ id, port: port!, words });
      node.start();
      return node;
    },
    kill: (node) => node.kill(),
    async left({ id, process }) {
      const { code } = await process.ended();
      if (code !== 0) throw new Error(`${id} was removed, and ended with exit code ${code}`);
    },
  };
  const writes = new SteadyWrites(cluster, 1000);
  const faults = new Faults(
    cluster,
    [kill(incarnations), ...memberChanges(cluster, host, writes)],
    random.fork("faults"),
  );
  cluster.start();
  return { cluster, faults, writes };
}

function drawTiming(random: Random): readonly string[] {
  return random.chance(0.5) ? ["--lab-timing"] : DEFAULT_TIMING;
}

function kill(incarnations: Incarnations): Fault<ProcessNode> {
  return {
    name: "kill",
    lengthMs: [50, 1200],
    async strike(node, forMs) {
      await node.kill();
      await sleep(forMs);
      incarnations.begun(node);
      node.start();
    },
  };
}

function kinds(
  { cluster, cut, heal }: WiredCluster,
  random: Random,
  incarnations: Incarnations,
): readonly [Fault<ProcessNode>, ...Fault<ProcessNode>[]] {
  const cutFrom = async (node: ProcessNode, others: readonly ProcessNode[], forMs: number) => {
    for (const other of others) cut(node, other);
    await sleep(forMs);
    heal();
  };
  return [
    kill(incarnations),
    {
      name: "clean stop",
      lengthMs: [50, 1200],
      async strike(node, forMs) {
        const { code, signal } = await node.stop("SIGTERM");
        if (code !== 0)
          throw new Error(`${node.id} got SIGTERM, and ended with ${signal ?? `exit code ${code}`}`);
        await sleep(forMs);
        incarnations.begun(node);
        node.start();
      },
    },
    {
      name: "kill all",
      lengthMs: [0, 300],
      once: true,
      exclusive: true,
      async strike(_node, forMs) {
        await Promise.all(cluster.nodes.map((node) => node.kill()));
        await sleep(forMs);
        for (const node of cluster.nodes) incarnations.begun(node);
        cluster.start();
      },
    },
    {
      name: "pause",
      lengthMs: [400, 2600],
      async strike(node, forMs) {
        node.process.signal("SIGSTOP");
        await sleep(forMs);
        node.process.signal("SIGCONT");
      },
    },
    { name: "cut off", lengthMs: [400, 2600], strike: (node, ms) => cutFrom(node, cluster.others(node), ms) },
    {
      name: "cut from one",
      lengthMs: [400, 2000],
      strike: (node, ms) => cutFrom(node, [random.pick(cluster.others(node))], ms),
    },
  ];
}

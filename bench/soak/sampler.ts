import { existsSync, readdirSync, readFileSync, statSync } from "node:fs";
import { loadavg } from "node:os";
import { join } from "node:path";
import { TRACE_DIRECTORY } from "../../ec2-node/defaults.ts";
import type { RaftLiteCluster } from "../clusters.ts";
import { sum } from "../figures.ts";
import { cpuUsOf, memoryOf } from "../process-usage.ts";
import type { SoakClient } from "./client.ts";
import { heapFile } from "./heap-probe.ts";
import type { Heap, NodeMetrics, NodeSample, Sample } from "./record.ts";
import { NODE_NAMES } from "./record.ts";
import type { Workload } from "./workload.ts";

const METRICS_WITHIN_MS = 1000;

/** null: the node did not answer in time. */
export async function metricsOf(client: SoakClient, node: number): Promise<NodeMetrics | null> {
  const reply = await client.send(node, { path: "/metrics", abandonMs: METRICS_WITHIN_MS });
  if (typeof reply === "string" || reply.status !== 200) return null;
  const metric = (name: string) => {
    const found = new RegExp(`^raft_lite_${name} (\\S+)`, "m").exec(reply.text);
    if (found === null) throw new Error(`/metrics has no raft_lite_${name}`);
    return Number(found[1]);
  };
  return {
    isLeader: metric("is_leader") === 1,
    used: metric("disk_used_bytes"),
    sessions: metric("sessions"),
    blockingReads: metric("waiting_for_change"),
  };
}

/** Measures the nodes from outside, by /proc, their files and /metrics. */
export class Sampler {
  readonly #cluster: RaftLiteCluster;
  readonly #client: SoakClient;
  readonly #workload: Workload;
  /** At the last sample. */
  #before = { seconds: 0, failed: 0, cpuUs: new Map<number, number>() };

  constructor(cluster: RaftLiteCluster, client: SoakClient, workload: Workload) {
    this.#cluster = cluster;
    this.#client = client;
    this.#workload = workload;
    this.#before.cpuUs = this.#cpuUs();
  }

  async take(seconds: number): Promise<Sample> {
    const before = this.#before;
    const [failed, cpuUs] = [sum(Object.values(this.#client.record.failures)), this.#cpuUs()];
    this.#before = { seconds, failed, cpuUs };
    const spentUs = sum([...cpuUs].map(([pid, us]) => us - (before.cpuUs.get(pid) ?? 0)));
    return {
      seconds,
      putP99Ms: this.#workload.takeP99Ms("put"),
      readP99Ms: this.#workload.takeP99Ms("read"),
      failed: failed - before.failed,
      cores: Number((spentUs / 1e6 / (seconds - before.seconds)).toFixed(3)),
      loadAverage: loadavg()[0]!,
      nodes: await Promise.all(NODE_NAMES.map((_, node) => this.#node(node))),
    };
  }

  /** By process id. */
  #cpuUs(): Map<number, number> {
    const pids = [process.pid, ...NODE_NAMES.map((_, node) => this.#cluster.pid(node))];
    return new Map(pids.filter(isRunning).map((pid) => [pid, cpuUsOf(pid)]));
  }

  async #node(node: number): Promise<NodeSample | null> {
    const metrics = await metricsOf(this.#client, node);
    const pid = this.#cluster.pid(node);
    const resident = isRunning(pid) ? memoryOf(pid).now : Number.NaN;
    // A process that has ended and is not reaped yet has no memory.
    if (Number.isNaN(resident)) return null;
    const data = join(this.#cluster.directory, NODE_NAMES[node]!);
    const trace = join(data, TRACE_DIRECTORY);
    return {
      resident,
      heap: heapOf(join(this.#cluster.directory, heapFile(pid))),
      descriptors: descriptorsOf(pid),
      database: sizeOf(join(data, "raft.sqlite")),
      wal: sizeOf(join(data, "raft.sqlite-wal")),
      recording: existsSync(trace) ? sum(readdirSync(trace).map((name) => sizeOf(join(trace, name)))) : 0,
      metrics,
    };
  }
}

/** For a child of this process the answer holds until the next `await`, because only the event loop reaps children. */
export function isRunning(pid: number): boolean {
  return existsSync(`/proc/${pid}`);
}

function heapOf(file: string): Heap | null {
  try {
    return JSON.parse(readFileSync(file, "latin1")) as Heap;
  } catch {
    // The node has not written it yet, or is writing it.
    return null;
  }
}

function descriptorsOf(pid: number): number {
  try {
    return readdirSync(`/proc/${pid}/fd`).length;
  } catch (error) {
    // The folder belongs to root while the process ends.
    if ((error as NodeJS.ErrnoException).code === "EACCES") return 0;
    throw error;
  }
}

function sizeOf(file: string): number {
  return statSync(file, { throwIfNoEntry: false })?.size ?? 0;
}

import { setMaxListeners } from "node:events";
import { copyFileSync, existsSync } from "node:fs";
import { join } from "node:path";
import { until } from "../../test/support/process/until.ts";
import type { RaftLiteCluster } from "../clusters.ts";
import { pause, SoakClient } from "./client.ts";
import { nextFault } from "./faults.ts";
import { snapshotFile } from "./heap-probe.ts";
import type { SoakRecord } from "./record.ts";
import { NODE_NAMES, STEADY } from "./record.ts";
import { isRunning, metricsOf, Sampler } from "./sampler.ts";
import { Workload } from "./workload.ts";

/** How long a node stays down or paused: two of the longest election timeouts. */
const AWAY_MS = 2000;
const LONGEST_SAMPLE_MS = 5000;
const LEAST_SAMPLES = 30;

/** The load, the faults and the samples of one run on a cluster that has started. It fills the record as it goes. */
export class SoakRun {
  readonly #cluster: RaftLiteCluster;
  readonly #record: SoakRecord;
  readonly #client: SoakClient;
  readonly #workload: Workload;
  readonly #end = new AbortController();
  readonly #begunAt = performance.now();
  readonly #lengthMs: number;
  /** The node that a fault has taken away. */
  #away: number | null = null;
  #isInterrupted = false;

  constructor(cluster: RaftLiteCluster, record: SoakRecord) {
    this.#cluster = cluster;
    this.#record = record;
    this.#lengthMs = 60_000 * record.settings.minutes;
    const ports = NODE_NAMES.map((_, node) => cluster.port(node));
    this.#client = new SoakClient(ports, record);
    setMaxListeners(0, this.#end.signal);
    this.#workload = new Workload(this.#client, this.#end.signal);
  }

  /** `onSample` is awaited after each sample. */
  async run(onSample: () => Promise<void>): Promise<void> {
    using _ = this.#client;
    const parts = [this.#workload.run(this.#record.settings.rate), this.#causeFaults()];
    const fail = (error: Error) => {
      this.#client.report(error.message);
      this.#end.abort();
    };
    const ended = Promise.all(parts.map((part) => part.catch(fail)));
    await this.#sample(onSample).catch(fail);
    const isWhole = !this.#end.signal.aborted;
    this.#end.abort();
    await ended;
    if (!isWhole) return;
    for (const node of NODE_NAMES.keys()) await this.#checkKeys(node);
    this.#record.isComplete = !this.#isInterrupted;
  }

  /** Ends the run without its last check, because Ctrl-C stops the nodes too. */
  interrupt(): void {
    this.#isInterrupted = true;
    this.#end.abort();
    this.#client[Symbol.dispose]();
  }

  /** Stops the steady node for seconds, so it is for after the run. */
  async saveHeapSnapshot(file: string): Promise<void> {
    const written = join(this.#cluster.directory, snapshotFile(this.#cluster.pid(STEADY)));
    this.#cluster.end(STEADY, "SIGUSR2");
    await until("a heap snapshot", () => existsSync(written));
    copyFileSync(written, file);
  }

  get #seconds(): number {
    return Math.round(performance.now() - this.#begunAt) / 1000;
  }

  /** Returns whether the run goes on at that time. */
  async #reach(ms: number): Promise<boolean> {
    await pause(this.#begunAt + ms - performance.now(), this.#end.signal);
    return !this.#end.signal.aborted;
  }

  async #sample(onSample: () => Promise<void>): Promise<void> {
    const sampler = new Sampler(this.#cluster, this.#client, this.#workload);
    const count = Math.max(LEAST_SAMPLES, Math.round(this.#lengthMs / LONGEST_SAMPLE_MS));
    const everyMs = this.#lengthMs / count;
    // A sample that took long makes the next ones drop out.
    const after = (number: number) => Math.max(number + 1, Math.ceil((1000 * this.#seconds) / everyMs));
    for (let number = 1; number <= count && (await this.#reach(number * everyMs)); number = after(number)) {
      const ended = NODE_NAMES.find((_, node) => node !== this.#away && !isRunning(this.#cluster.pid(node)));
      if (ended !== undefined) throw new Error(`node ${ended} ended by itself`);
      this.#record.samples.push(await sampler.take(this.#seconds));
      await onSample();
    }
  }

  async #causeFaults(): Promise<void> {
    const { faults, settings } = this.#record;
    const everyMs = 1000 * settings.faultSeconds;
    for (let dueMs = everyMs; dueMs < this.#lengthMs && (await this.#reach(dueMs)); dueMs += everyMs) {
      const leader = await until("a leader", async () => this.#isInterrupted || (await this.#leader()));
      if (leader === true) return;
      const fault = { seconds: this.#seconds, ...nextFault(faults, leader) };
      faults.push(fault);
      this.#away = fault.node;
      this.#cluster.end(fault.node, fault.signal);
      await pause(AWAY_MS, this.#end.signal);
      if (fault.signal === "SIGSTOP") this.#cluster.end(fault.node, "SIGCONT");
      else await this.#cluster.restart(fault.node);
      this.#away = null;
      // At once, before later writes replace a lost one.
      await this.#checkKeys(fault.node);
      // Faults that are overdue drop out.
      while (dueMs + everyMs < 1000 * this.#seconds) dueMs += everyMs;
    }
  }

  /** null unless exactly one node says that it leads. */
  async #leader(): Promise<number | null> {
    const all = await Promise.all(NODE_NAMES.map((_, node) => metricsOf(this.#client, node)));
    const leaders = [...all.keys()].filter((node) => all[node]?.isLeader);
    return leaders.length === 1 ? leaders[0]! : null;
  }

  async #checkKeys(node: number): Promise<void> {
    const check = () => this.#isInterrupted || this.#workload.keys.checkAll(node);
    await until(`node ${NODE_NAMES[node]} lists its keys`, check).catch((error: Error) =>
      this.#client.report(error.message),
    );
  }
}

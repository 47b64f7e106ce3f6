import { Agent } from "node:http";
import type { Cluster } from "../../support/process/cluster.ts";
import { call, post } from "../../support/process/http.ts";
import type { TestNode } from "../../support/process/test-node.ts";
import { until } from "../../support/until.ts";

/** A key prefix that the history's clients do not use. */
const PREFIX = "steady/";
const TICK_MS = 10;
/** The writes of this many seconds may be unanswered. Further ones are sent later, so that a busy machine is not overrun. */
const WINDOW_SECONDS = 0.5;
/** The number of puts per request. With single puts this process would be the bottleneck, because it also runs the clients. */
const BATCH = 10;

/** Puts of new keys at a fixed rate. Remembers those that were acknowledged. */
export class SteadyWrites {
  readonly #cluster: Cluster<TestNode>;
  readonly #perSecond: number;
  readonly #acknowledged: string[] = [];
  #sent = 0;
  #unanswered = 0;
  #seconds = 0;

  constructor(cluster: Cluster<TestNode>, perSecond: number) {
    this.#cluster = cluster;
    this.#perSecond = perSecond;
  }

  /** Writes through all running nodes while `work` goes on. It begins when writes are being acknowledged. */
  async during(work: () => Promise<void>): Promise<void> {
    const agent = new Agent({ keepAlive: true });
    const began = performance.now();
    const seconds = () => (performance.now() - began) / 1000;
    const window = WINDOW_SECONDS * this.#perSecond;
    const puts: Promise<void>[] = [];
    const timer = setInterval(() => {
      const due = seconds() * this.#perSecond;
      while (puts.length * BATCH < due && this.#unanswered < window) puts.push(this.#put(agent));
    }, TICK_MS);
    try {
      const wanted = this.#acknowledged.length + this.#perSecond / 5;
      await until("acknowledged writes", () => this.#acknowledged.length >= wanted);
      await work();
    } finally {
      clearInterval(timer);
      await Promise.all(puts);
      this.#seconds += seconds();
      agent.destroy();
    }
  }

  async #put(agent: Agent): Promise<void> {
    // A node that has printed nothing is not listening yet.
    const nodes = this.#cluster.nodes.filter((node) => node.running && node.lines.length > 0);
    const node = nodes[(this.#sent / BATCH) % nodes.length];
    if (node === undefined) return;
    const keys = Array.from({ length: BATCH }, () => `${PREFIX}${this.#sent++}`);
    const batch = { atomic: true, ops: keys.map((key) => ({ put: key, value: key })) };
    this.#unanswered += BATCH;
    const reply = await post(`${node.url}/v1/kv`, batch, { agent, timeoutMs: 5000 }).catch(() => null);
    this.#unanswered -= BATCH;
    if (reply?.status === 200) this.#acknowledged.push(...keys);
  }

  get summary(): string {
    return `${this.#acknowledged.length} of ${this.#sent} steady writes acknowledged in ${this.#seconds.toFixed(1)} s`;
  }

  /** Which node lacks acknowledged writes; null when none does. */
  async loss(): Promise<string | null> {
    for (const { id, url } of this.#cluster.nodes) {
      const keys = await until(`the keys of ${id}`, async () => {
        const { status, text } = await call(`${url}/v1/kv/${PREFIX}?keys`);
        if (status === 404) return new Set<string>();
        return status === 200 && new Set(JSON.parse(text) as string[]);
      });
      const lost = this.#acknowledged.filter((key) => !keys.has(key));
      if (lost.length > 0) return `${id} lacks ${lost.length} acknowledged writes, such as ${lost[0]}`;
    }
    return null;
  }
}

import { join } from "node:path";
import { PassThrough } from "node:stream";
import { AuditLog } from "../../../cli/node/audit-log.ts";
import type { RunningNode } from "../../../ec2-node/run-node.ts";
import { runNode } from "../../../ec2-node/run-node.ts";
import type { StartNodeOptions } from "../../../ec2-node/start-node-options.ts";
import { readStartNodeOptions } from "../../../ec2-node/start-node-options.ts";
import { NodeTls } from "../../../ec2-node/tls/node-tls.ts";
import { KeyValueStore } from "../../../shared/store/key-value-store.ts";
import { ask } from "../../ec2-node/tls/support.ts";
import { until } from "../until.ts";
import type { Sandbox } from "./sandbox.ts";
import { LONG_TIMINGS } from "./timings.ts";

/** Values by name and labels, as they stand in /metrics. */
export type Samples = Record<string, number>;

export function samplesOf(text: string): Samples {
  return Object.fromEntries(
    [...text.matchAll(/^([^#\s]+) (\S+)$/gm)].map(([, name, value]) => [name, Number(value)]),
  );
}

/** Real nodes in this process, and what Prometheus would have stored of them. */
export class ScrapedCluster {
  readonly running = new Map<string, RunningNode>();
  /** One for each scrape of all nodes. */
  readonly history: Samples[] = [];
  readonly #options = new Map<string, StartNodeOptions>();
  #tls: NodeTls | undefined;

  readonly metricsText = async ({ url }: RunningNode): Promise<string> =>
    this.#tls
      ? (await ask(`${url}/metrics`, { ca: this.#tls.identity.pem.ca })).body
      : (await fetch(`${url}/metrics`)).text();

  static async start(
    sandbox: Sandbox,
    ids: string,
    options: Partial<StartNodeOptions> = {},
  ): Promise<ScrapedCluster> {
    const cluster = new ScrapedCluster();
    cluster.#tls = options.tls && new NodeTls(options.tls, () => undefined);
    sandbox.atEnd(() => cluster.#tls?.close());
    const ports = await sandbox.ports(ids.length);
    const peers = [...ids].map((id, at) => `${id}=127.0.0.1:${ports[at]}`);
    sandbox.atEnd(() => Promise.all([...ids].map((id) => cluster.stop(id))));
    for (const [at, id] of [...ids].entries()) {
      const dataDir = join(sandbox.directory, id);
      cluster.#options.set(id, {
        id,
        dataDir,
        port: ports[at],
        peers,
        ...(ids.length > 1 && { timings: LONG_TIMINGS }),
        quota: 1e8,
        trace: false,
        ...options,
      });
      await cluster.start(id);
    }
    await cluster.leader();
    return cluster;
  }

  async start(id: string): Promise<void> {
    const settings = { ...readStartNodeOptions(this.#options.get(id)!), tls: this.#tls };
    const node = await runNode(settings, {
      stateMachine: new KeyValueStore(),
      // A node has the audit log's metric only if it has that log.
      auditLog: await AuditLog.open("-", settings, new PassThrough().resume()),
      onEvent: () => undefined,
      onFatal: (error) => {
        throw error;
      },
    });
    this.running.set(id, node);
  }

  async stop(id: string): Promise<void> {
    const node = this.running.get(id);
    this.running.delete(id);
    await node?.stop();
  }

  /** Waits until all nodes are healthy and have all of the leader's entries. Resolves with the leader. */
  leader(): Promise<RunningNode> {
    const all = [...this.running.values()];
    return until(
      "all follow one leader",
      () =>
        all.every(({ node }) => node.health().healthy) &&
        all.find(({ node }) => {
          const { state, raft } = node.status(0);
          return state === "Leader" && raft.peers.every(({ lag }) => lag === 0);
        }),
    );
  }

  /** Scrapes all nodes this many times, each time after `act`. */
  async scrape(times: number, act?: (round: number) => unknown): Promise<void> {
    for (let round = 0; round < times; round++) {
      await act?.(round);
      const samples: Samples = {};
      for (const id of this.#options.keys()) {
        const node = this.running.get(id);
        const found = node
          ? { up: 1, ...samplesOf(await until("/metrics", () => this.metricsText(node))) }
          : { up: 0 };
        for (const [series, value] of Object.entries(found)) {
          const [name, labels = "}"] = series.split("{");
          samples[`${name}{job="raft-lite",instance="${id}",${labels}`] = value;
        }
      }
      this.history.push(samples);
    }
  }
}

export async function put({ url }: { readonly url: string }, path: string, body = "1"): Promise<number> {
  const reply = await fetch(`${url}/v1/kv/${path}`, { method: "PUT", body });
  await reply.text();
  return reply.status;
}

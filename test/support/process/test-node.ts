import { until } from "../until.ts";
import type { CallOptions, Reply } from "./http.ts";
import { call, post } from "./http.ts";

/** The fields of GET /status that these tests use. */
export interface Status {
  readonly node: string;
  readonly state: "Follower" | "Candidate" | "Leader";
  readonly term: number;
  readonly leader: string | null;
  readonly log: readonly { readonly term: number; readonly cmd: string }[];
  readonly logStart: number;
  readonly commitIndex: number;
  readonly raft: {
    readonly clusterId: string | null;
    readonly storeId: string;
    readonly clusterSize: number;
    readonly level: number;
    readonly lastIndex: number;
    readonly commitIndex: number;
    readonly appliedIndex: number;
    readonly peers: readonly { readonly id: string | null; readonly address: string }[];
    readonly problem: string | null;
  };
}

/** A node on any host, with methods to send it requests and to stop and start it. */
export abstract class TestNode {
  readonly id: string;
  readonly url: string;
  /** Sent with each request of this class, of `Cluster` and of `Writers`. */
  token: string | undefined;

  constructor(id: string, url: string) {
    this.id = id;
    this.url = url;
  }

  /** The node's URL without the scheme, as /v1/status/leader shows it. */
  get address(): string {
    return this.url.slice("http://".length);
  }

  get headers(): Record<string, string> {
    return this.token === undefined ? {} : { authorization: `Bearer ${this.token}` };
  }

  abstract get running(): boolean;

  /** The node's output over all its starts. */
  abstract get lines(): readonly string[];

  /** The node receives and sends nothing until `start`. */
  abstract kill(): Promise<void>;

  abstract start(): unknown;

  /** Waits until the node has printed a line that equals `wanted`. */
  line(wanted: string): Promise<true> {
    return until(`${this.id} prints ${wanted}`, () => this.lines.includes(wanted));
  }

  async status(query = ""): Promise<Status> {
    const { text } = await call(`${this.url}/status${query}`, { timeoutMs: 5_000, headers: this.headers });
    return JSON.parse(text) as Status;
  }

  command(cmd: string, options: CallOptions = {}): Promise<Reply> {
    return post(`${this.url}/command`, { cmd }, { headers: this.headers, ...options });
  }

  /** A linearizable read. */
  async get(key: string): Promise<unknown> {
    const { status, text } = await this.command(`GET ${key}`);
    if (status !== 200) throw new Error(`GET ${key} at ${this.id}: ${status} ${text}`);
    return (JSON.parse(text) as { result: unknown }).result;
  }

  /** Retries a command until it succeeds. Use it only for commands that may be executed twice. */
  commandWithRetry(cmd: string): Promise<Record<string, unknown>> {
    return until(`${this.id} takes ${cmd}`, async () => {
      const { status, text } = await this.command(cmd);
      if (status !== 200) throw new Error(`${status} ${text}`);
      return JSON.parse(text) as Record<string, unknown>;
    });
  }
}

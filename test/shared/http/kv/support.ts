import type { HandlerOptions } from "../../../../shared/http/handler-options.ts";
import type { NodeApi } from "../../../../shared/node/api.ts";
import { AUTOMATIC_CLUSTER_VERSION } from "../../../../shared/raft/cluster-version.ts";
import { BlockingReads } from "../../../../shared/replica/reads/blocking-reads.ts";
import { describeCommand } from "../../../../shared/store/commands/formats.ts";
import { Bench } from "../../store/support.ts";
import type { Asked, Face, OpenFace, Reply } from "../support.ts";
import { fakeNode } from "../support.ts";

export interface Row {
  readonly Key: string;
  readonly Value: string;
  readonly Flags: number;
  readonly CreateIndex: number;
  readonly ModifyIndex: number;
  readonly LockIndex: number;
  readonly ExpiresAt?: number;
}

/** A node without a cluster: applies commands at once, in a store of its own. The test advances its time. */
export class SoloNode {
  readonly bench = new Bench().atClusterVersion(AUTOMATIC_CLUSTER_VERSION);
  readonly api: NodeApi & { readonly asked: Asked[] };
  readonly waits: BlockingReads;
  /** The descriptions of the executed commands. */
  readonly log: string[] = [];
  now = 0;
  /** Called when a linearizable read is asked for, before it is granted. */
  beforeRead: () => void | Promise<void> = () => undefined;

  constructor(overrides: Partial<NodeApi> = {}, maxWaits = 100) {
    this.waits = new BlockingReads(maxWaits);
    const { bench, log, waits } = this;
    // Reserve index 1, because a real log begins with the entry that bootstraps the cluster.
    bench.last = 1;
    this.api = fakeNode({
      execute: async (schema, bytes, options) => {
        this.api.asked.push({ what: "execute", schema, cmd: describeCommand(schema, bytes), options });
        const entry = bench.append(schema, bytes);
        log.push(describeCommand(schema, bytes));
        const result = bench.store.apply(entry);
        return { index: entry.index, ordinal: entry.ordinal, term: 1, leader: "A", result };
      },
      read: async (options) => {
        this.api.asked.push({ what: "read", options });
        await this.beforeRead();
        return { ordinal: bench.last - 1, term: 1, leader: "A" };
      },
      wait: (subscribe, options) => waits.add(subscribe, options, this.now),
      ...overrides,
    });
  }

  pass(ms: number): void {
    this.now += ms;
    this.waits.run(this.now);
  }
}

export interface KvReply<Body = unknown> extends Reply {
  readonly body: Body;
  /** The value of the X-Consul-Index header. */
  readonly index: number;
}

/** A client for one node's /v1/kv. Its `Face` either calls the handler directly or uses a socket. */
export class Kv {
  readonly solo: SoloNode;
  readonly face: Face;

  static async open(
    open: OpenFace,
    solo: SoloNode = new SoloNode(),
    options: HandlerOptions = {},
  ): Promise<Kv> {
    return new Kv(solo, await open(solo.api, solo.bench.store, options));
  }

  private constructor(solo: SoloNode, face: Face) {
    this.solo = solo;
    this.face = face;
  }

  /** Sends a request. `path` is the part of the URL after /v1/kv. */
  async call<Body>(method: string, path: string, body?: BodyInit | null): Promise<KvReply<Body>> {
    const reply = await this.face.call(method, `/v1/kv${path}`, body);
    const isJson = /json/.test(reply.headers.get("content-type") ?? "") && reply.text !== "";
    return {
      ...reply,
      body: (isJson ? JSON.parse(reply.text) : undefined) as Body,
      index: Number(reply.headers.get("x-consul-index") ?? Number.NaN),
    };
  }

  get(path: string): Promise<KvReply<Row[]>> {
    return this.call("GET", path);
  }

  put(path: string, value: BodyInit = "v"): Promise<KvReply<boolean>> {
    return this.call("PUT", path, value);
  }

  delete(path: string): Promise<KvReply<boolean>> {
    return this.call("DELETE", path);
  }

  batch(ops: unknown, atomic?: unknown): Promise<KvReply<BatchBody>> {
    return this.call("POST", "", JSON.stringify({ ops, atomic }));
  }

  /** Everything the store holds, as text. */
  get contents(): Record<string, string> {
    const rows = this.solo.bench.store.list("");
    const decoder = new TextDecoder("utf-8", { ignoreBOM: true });
    return Object.fromEntries(rows.map(({ key, value }) => [key, decoder.decode(value)]));
  }

  close(): Promise<void> {
    return this.face.close();
  }
}

export interface BatchBody {
  readonly ok: boolean;
  readonly results: readonly { readonly ok: boolean; readonly ModifyIndex: number; readonly code?: string }[];
  readonly code?: string;
  readonly detail?: string;
  readonly operation?: number;
}

/** The fields of an error response that tests check. */
export interface Problem {
  readonly code: string;
  readonly detail: string;
  readonly parameter?: string;
  readonly operation?: number;
  readonly outcome?: string;
}

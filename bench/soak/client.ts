import { randomInt } from "node:crypto";
import type { IncomingHttpHeaders } from "node:http";
import { Agent, request } from "node:http";
import { setTimeout as sleep } from "node:timers/promises";
import type { SoakRecord } from "./record.ts";

/** Longer than a node's own timeout, and than the longest `wait` that is not abandoned. */
const TIMEOUT_MS = 15_000;
/** A stall opens hundreds of connections. If all stayed open, they would look like a leak of descriptors. */
const MOST_IDLE_CONNECTIONS = 8;
const MOST_VIOLATIONS = 100;

export interface Call {
  readonly method?: "PUT" | "POST" | "DELETE";
  readonly path: string;
  readonly body?: string;
  /** Left out: any node that accepts the connection. */
  readonly node?: number;
  readonly hasOwnConnection?: boolean;
  /** The client closes the connection after this time. That is no failure. */
  readonly abandonMs?: number;
}

export interface Reply {
  readonly status: number;
  readonly headers: IncomingHttpHeaders;
  readonly text: string;
}

/** Sends requests to the cluster, and keeps their counts and the violations in the record. */
export class SoakClient {
  readonly ports: readonly number[];
  readonly record: SoakRecord;
  readonly #agent = new Agent({ keepAlive: true, maxFreeSockets: MOST_IDLE_CONNECTIONS });
  #isClosed = false;

  constructor(ports: readonly number[], record: SoakRecord) {
    this.ports = ports;
    this.record = record;
  }

  /** Resolves with null unless the status is 200, or 404 for a read. A request that a node may have received is not repeated. */
  async call(kind: string, call: Call): Promise<Reply | null> {
    const first = call.node ?? randomInt(this.ports.length);
    let outcome = await this.send(first, call);
    if (outcome === "ECONNREFUSED" && call.node === undefined) {
      outcome = await this.send((first + 1) % this.ports.length, call);
    }
    if (typeof outcome === "string") {
      this.#count(kind, outcome === "abandoned" ? null : outcome);
      return null;
    }
    const isAnswered = outcome.status === 200 || (outcome.status === 404 && call.method === undefined);
    this.#count(kind, isAnswered ? null : `HTTP ${outcome.status}`);
    return isAnswered ? outcome : null;
  }

  /** One attempt, which is not counted. Resolves with the reply, or with why there is none. */
  send(node: number, { method, path, body, hasOwnConnection, abandonMs }: Call): Promise<Reply | string> {
    if (this.#isClosed) return Promise.resolve("closed");
    return new Promise((resolve) => {
      const end = (outcome: Reply | string) => {
        clearTimeout(timer);
        resolve(outcome);
      };
      const fail = (error: NodeJS.ErrnoException) => end(error.code ?? error.message);
      const agent = hasOwnConnection ? false : this.#agent;
      const sent = request({ host: "127.0.0.1", port: this.ports[node], method, path, agent }, (reply) => {
        let text = "";
        reply.setEncoding("utf8").on("error", fail);
        reply.on("data", (part: string) => {
          text += part;
        });
        reply.on("end", () => end({ status: reply.statusCode!, headers: reply.headers, text }));
      });
      const timer = setTimeout(() => {
        end(abandonMs === undefined ? "no answer" : "abandoned");
        sent.destroy();
      }, abandonMs ?? TIMEOUT_MS);
      sent.on("error", fail).end(body);
    });
  }

  /** `failure`: null for a request that was answered. */
  #count(kind: string, failure: string | null): void {
    if (this.#isClosed) return;
    const { requests } = this.record;
    requests[kind] ??= { answered: 0, failed: 0 };
    requests[kind][failure === null ? "answered" : "failed"]++;
    if (failure !== null) this.countFailure(failure);
  }

  countFailure(reason: string): void {
    const { failures } = this.record;
    failures[reason] = (failures[reason] ?? 0) + 1;
  }

  report(violation: string | null): void {
    const { violations } = this.record;
    if (violation !== null && violations.length < MOST_VIOLATIONS) violations.push(violation);
  }

  /** Ends the open requests, without counting them. */
  [Symbol.dispose](): void {
    this.#isClosed = true;
    this.#agent.destroy();
  }
}

/** Resolves after `ms`, or at once when `signal` fires. */
export function pause(ms: number, signal: AbortSignal): Promise<void> {
  return sleep(Math.max(0, ms), undefined, { signal }).catch(() => {});
}

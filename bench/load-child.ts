import type { Socket } from "node:net";
import { connect } from "node:net";
import { connect as connectTls } from "node:tls";
import { answerCalls } from "./child.ts";
import { quantiles } from "./figures.ts";
import { HttpReplyReader } from "./http-reply.ts";
import type { Dialect, Workload } from "./requests.ts";
import { requestsOf } from "./requests.ts";

/**
 * The load generator, the same for every system, in a process of its own. Each client is a kept-open connection that sends its
 * next request when the last reply is complete. The requests are made beforehand, so that a request costs little here.
 */

export interface Job {
  readonly dialect: Dialect;
  readonly workload: Workload;
  /** Ports on this machine; the clients are spread over them. */
  readonly ports: readonly number[];
  readonly clients: number;
  /** The clients speak TLS, and trust this CA (PEM). */
  readonly ca?: string | undefined;
  readonly warmUpMs: number;
  readonly measureMs: number;
  /** Ends the measurement early, after so many requests. */
  readonly requests?: number;
}

export interface LoadResult {
  /** Requests answered with 200 during the measurement, and its length. */
  readonly count: number;
  readonly elapsedMs: number;
  readonly failed: number;
  readonly failure: string | null;
  readonly p50Ms: number;
  readonly p99Ms: number;
  /** User and system time of this process during the measurement. */
  readonly cpuUs: number;
}

/** The reads of all sockets go here: their bytes are not needed after the read. */
const received = Buffer.allocUnsafe(256 << 10);

/** Of the job that was begun last. */
let result: Promise<LoadResult>;

/** Resolves after the warm-up, when the measurement begins. */
function begin(job: Job): Promise<void> {
  const warm = Promise.withResolvers<void>();
  const done = Promise.withResolvers<LoadResult>();
  result = done.promise;
  const requests = requestsOf(job.dialect, job.workload);
  const latencies: number[] = [];
  const sockets: Socket[] = [];
  let next = Math.floor(Math.random() * requests.length);
  let measuring = false;
  let ended = false;
  let count = 0;
  let failed = 0;
  let failure: string | null = null;
  let startedAt = 0;
  let cpuAtStart = process.cpuUsage();

  const fail = (why: string) => {
    failed++;
    failure ??= why;
  };

  const measure = () => {
    measuring = true;
    startedAt = performance.now();
    cpuAtStart = process.cpuUsage();
    warm.resolve();
  };

  const end = () => {
    if (ended) return;
    ended = true;
    for (const timer of timers) clearTimeout(timer);
    const elapsedMs = performance.now() - startedAt;
    const { user, system } = process.cpuUsage(cpuAtStart);
    for (const socket of sockets) socket.destroy();
    const [p50Ms = 0, p99Ms = 0] = quantiles(latencies, 0.5, 0.99);
    done.resolve({ count, elapsedMs, failed, failure, p50Ms, p99Ms, cpuUs: user + system });
  };

  const open = (port: number) => {
    const reader = new HttpReplyReader();
    let sentAt = 0;
    const send = () => {
      sentAt = performance.now();
      socket.write(requests[next]!);
      next = next + 1 === requests.length ? 0 : next + 1;
    };
    const onread = {
      buffer: received,
      callback: (bytes: number, buffer: Uint8Array) => {
        const status = reader.take(buffer as Buffer, bytes);
        if (status === null || ended) return true;
        const now = performance.now();
        if (status !== 200) fail(`HTTP ${status}: ${reader.text}`);
        else if (measuring) {
          count++;
          latencies.push(now - sentAt);
          if (count === job.requests) end();
        }
        if (!ended) send();
        return true;
      },
    };
    const options = { host: "127.0.0.1", port, onread };
    const socket: Socket = job.ca === undefined ? connect(options) : connectTls({ ...options, ca: job.ca });
    socket.setNoDelay(true).on(job.ca === undefined ? "connect" : "secureConnect", send);
    socket.on("error", (error) => fail(error.message));
    socket.on("close", () => {
      if (!ended) fail("a connection was closed");
    });
    sockets.push(socket);
  };

  for (let client = 0; client < job.clients; client++) open(job.ports[client % job.ports.length]!);
  const timers = [setTimeout(measure, job.warmUpMs), setTimeout(end, job.warmUpMs + job.measureMs)];
  return warm.promise;
}

export const loadGenerator = { begin, result: () => result };
answerCalls(loadGenerator);

import { once } from "node:events";
import type { ClientRequest, IncomingMessage } from "node:http";
import { Agent, request } from "node:http";
import type { Socket } from "node:net";
import { connect } from "node:net";
import { setTimeout as sleep } from "node:timers/promises";
import { load } from "./load.ts";
import { indexAt, waitingAt } from "./readers.ts";
import { PUT } from "./requests.ts";

/** A request that asks for a lot. */
export interface HeavyRequest {
  readonly name: string;
  /** It is about connections, which Durable Objects do not have. */
  readonly concernsSockets?: boolean;
  /**
   * Writes the data that the request needs. The result sends the request, and resolves when it is answered. `execute` carries out
   * so many commands, where the host has a quicker way than a request for each.
   */
  prepare(
    port: number,
    scale: number,
    execute?: (count: number) => Promise<void>,
  ): Promise<() => Promise<unknown>>;
}

const KEYS_PER_BATCH = 1000;
const agent = new Agent({ keepAlive: true, maxSockets: 8 });

export const heavyRequests: readonly HeavyRequest[] = [
  {
    name: "delete 1,000,000 keys by their prefix",
    async prepare(port, scale) {
      await putMany(port, 1_000_000 * scale, (at) => `gone/${at}`, "");
      return () => ask(port, "DELETE", "/v1/kv/gone/?recurse");
    },
  },
  {
    name: "4,096 recursive deletions in one batch, over 100,000 keys",
    async prepare(port, scale) {
      await putMany(port, 100_000 * scale, (at) => `group/${at % 4096}/${at}`, "");
      const ops = Array.from({ length: 4096 }, (_, at) => ({ delete: `group/${at}/`, recurse: true }));
      return () => ask(port, "POST", "/v1/kv", JSON.stringify({ ops }));
    },
  },
  {
    name: "the whole log after 1,000,000 commands",
    async prepare(port, scale, execute = (count) => putOneByOne(port, count)) {
      await execute(1_000_000 * scale);
      return () => ask(port, "GET", "/status?log=all");
    },
  },
  {
    name: "a list of 200 MB",
    async prepare(port, scale) {
      // Base64 in the answer makes it a third larger.
      await putMany(port, 1500 * scale, (at) => `large/${at}`, "x".repeat(100_000));
      return () => ask(port, "GET", "/v1/kv/large/?recurse");
    },
  },
  ...(["sorted", "unsorted"] as const).map(
    (order): HeavyRequest => ({
      name: `a list of 32,000 keys with 400 bytes, imported in ${order} batches`,
      async prepare(port, scale) {
        const ids = Array.from({ length: 32_000 * scale }, (_, at) =>
          (Math.imul(at, 2654435761) >>> 0).toString(16),
        );
        if (order === "sorted") ids.sort();
        await putMany(port, ids.length, (at) => `ids/${ids[at]}`, "x".repeat(400));
        return () => ask(port, "GET", "/v1/kv/ids/?recurse");
      },
    }),
  ),
  {
    name: "ten names by a separator, over 100,000 keys",
    async prepare(port, scale) {
      await putMany(port, 100_000 * scale, (at) => `tree/${at % 10}/${at}`, "");
      return () => ask(port, "GET", "/v1/kv/tree/?keys&separator=/");
    },
  },
  {
    name: "500 watchers woken at once, of a prefix of 400 keys",
    async prepare(port, scale) {
      await putMany(port, 400 * scale, (at) => `watched/${at}`, "x".repeat(100));
      const answered = await watch(port, 500, "/v1/kv/watched/?recurse&", await indexAt(port));
      return () => Promise.all([ask(port, "PUT", "/v1/kv/watched/0", "new"), answered()]);
    },
  },
  {
    name: "1,000 readers woken at once, 100 kB each",
    async prepare(port, scale) {
      await ask(port, "PUT", "/v1/kv/watched", "x".repeat(75_000));
      const answered = await watch(port, 1000 * scale, "/v1/kv/watched?", await indexAt(port));
      return () => Promise.all([ask(port, "PUT", "/v1/kv/watched", "y".repeat(75_000)), answered()]);
    },
  },
  {
    name: "500 watchers that come back with an old index, to a prefix of 900,000 keys",
    async prepare(port, scale) {
      await putMany(port, 900_000 * scale, (at) => `wide/${at}`, "");
      const index = await indexAt(port);
      // Later changes of other keys only.
      await putMany(port, 10_000, (at) => `elsewhere/${at}`, "");
      return () => watch(port, 500 * scale, "/v1/kv/wide/?recurse&", index);
    },
  },
  {
    name: "1,000 clients that ask for a list of 70 MB and read nothing",
    concernsSockets: true,
    async prepare(port, scale) {
      await putMany(port, 70, (at) => `unread/${at}`, "x".repeat(700_000));
      return async () => {
        const sockets = await dial(port, 1000 * scale);
        for (const [at, socket] of sockets.entries()) {
          if (at % 50 === 49) await sleep(10);
          socket.pause();
          socket.write("GET /v1/kv/unread/?recurse HTTP/1.1\r\nhost: x\r\n\r\n");
        }
        await sleep(20_000);
        for (const socket of sockets) socket.destroy();
      };
    },
  },
  {
    name: "10,000 connections that say nothing",
    concernsSockets: true,
    async prepare(port, scale) {
      return async () => {
        await dial(port, 10_000 * scale);
        await sleep(2000);
      };
    },
  },
  {
    name: "10,000 connections that end in the same moment",
    concernsSockets: true,
    async prepare(port, scale) {
      const sockets = await dial(port, 10_000 * scale);
      return async () => {
        for (const socket of sockets) socket.destroy();
        await sleep(1000);
      };
    },
  },
];

async function dial(port: number, count: number): Promise<readonly Socket[]> {
  const sockets: Socket[] = [];
  for (let at = 0; at < count; at++) {
    const socket = connect({ host: "127.0.0.1", port }).on("error", () => {});
    sockets.push(socket);
    if (at % 100 === 99) await once(socket, "connect");
  }
  return sockets;
}

async function putOneByOne(port: number, requests: number): Promise<void> {
  const job = { dialect: "raft-lite", workload: PUT, ports: [port], clients: 64, requests } as const;
  const { failure } = await load({ ...job, warmUpMs: 0, measureMs: 30 * 60_000 });
  if (failure !== null) throw new Error(failure);
}

async function putMany(
  port: number,
  count: number,
  key: (at: number) => string,
  value: string,
): Promise<void> {
  const perBatch = Math.min(KEYS_PER_BATCH, Math.max(1, Math.floor(700_000 / (value.length + 50))));
  let next = 0;
  const writer = async (): Promise<void> => {
    while (next < count) {
      const from = next;
      next += perBatch;
      const ops = Array.from({ length: Math.min(perBatch, count - from) }, (_, at) => ({
        put: key(from + at),
        value,
      }));
      await ask(port, "POST", "/v1/kv", JSON.stringify({ ops }));
    }
  };
  await Promise.all(Array.from({ length: 4 }, writer));
}

/** Starts readers that wait for a change after `index`. Resolves when all wait; the result resolves when all are answered. */
async function watch(
  port: number,
  count: number,
  path: string,
  index: number,
): Promise<() => Promise<unknown>> {
  const own = new Agent({ maxSockets: Number.POSITIVE_INFINITY });
  const target = `${path}index=${index}&wait=60s`;
  const answers = Array.from({ length: count }, () => whole(send(port, "GET", target, undefined, own)));
  const all = Promise.all(answers);
  all.catch(() => {});
  while ((await waitingAt(port)) < count) await sleep(20);
  return () => all;
}

function ask(port: number, method: string, path: string, body?: string): Promise<void> {
  return whole(send(port, method, path, body, agent));
}

function send(port: number, method: string, path: string, body?: string, by: Agent = agent): ClientRequest {
  const headers = body === undefined ? {} : { "content-length": Buffer.byteLength(body) };
  return request({ host: "127.0.0.1", port, method, path, headers, agent: by }).end(body);
}

/** Reads an answer to its end. Rejects when its status is not 200. */
async function whole(sent: ClientRequest): Promise<void> {
  const [reply] = (await once(sent, "response")) as [IncomingMessage];
  reply.resume();
  await once(reply, "end");
  if (reply.statusCode !== 200) throw new Error(`${sent.method} ${sent.path}: HTTP ${reply.statusCode}`);
}

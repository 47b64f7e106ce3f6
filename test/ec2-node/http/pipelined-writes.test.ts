import { expect } from "vitest";
import { startNodeIn } from "../../cli/in-process.ts";
import { test } from "../../support/process/sandbox-test.ts";
import { RawClient } from "./raw-client.ts";

const times = <Value>(length: number, make: (at: number) => Value) =>
  Array.from({ length }, (_, at) => make(at));
const batch = (prefix: string, count: number) =>
  JSON.stringify({ ops: times(count, (at) => ({ put: `${prefix}${at}`, value: "first" })) });
const LARGE_WRITES = [
  ["POST /v1/kv", batch("k", 100)],
  ["PUT /v1/kv/k0", "v".repeat(40_000)],
  ["PUT /v1/txn", JSON.stringify(times(20, (at) => ({ KV: { Verb: "set", Key: `k${at}` } })))],
] as const;

test.for([
  ["the fast path", ""],
  ["node:http", "te: trailers\r\n"],
])(
  "on %s, a pipelined write does not overtake a large one",
  { tags: "long" },
  async ([, header], { sandbox }) => {
    const { port } = await startNodeIn(sandbox, "A", { peers: [] });
    const url = `http://127.0.0.1:${port}/v1/kv`;
    const request = (line: string, body = "") =>
      `${line} HTTP/1.1\r\nhost: 127.0.0.1\r\n${header}content-length: ${body.length}\r\n\r\n${body}`;
    for (const [line, body] of LARGE_WRITES) {
      for (const [small, status] of [
        [request("PUT /v1/kv/k0", "last"), 200],
        [request("DELETE /v1/kv/k0"), 404],
      ] as const) {
        const load = times(8, () =>
          fetch(`${url}?timeout=60s`, { method: "POST", body: batch("other", 4000) }),
        );
        await Promise.race(load);
        const client = new RawClient(port);
        sandbox.atEnd(() => client.socket.destroy());
        client.send(request(line, body) + small);
        await client.receive(/(200 OK.*){2}/s);
        const reply = await fetch(`${url}/k0?raw`);
        expect([reply.status, await reply.text()], line).toEqual([
          status,
          status === 200 ? "last" : expect.any(String),
        ]);
        await Promise.all(load.map(async (pending) => (await pending).text()));
      }
    }
  },
);

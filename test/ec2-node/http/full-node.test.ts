import { setTimeout as sleep } from "node:timers/promises";
import { expect } from "vitest";
import { startNodeIn } from "../../cli/in-process.ts";
import type { Sandbox } from "../../support/process/sandbox-test.ts";
import { test } from "../../support/process/sandbox-test.ts";
import { POLLING } from "../../support/until.ts";
import { RawClient } from "./raw-client.ts";

const BODY = "x".repeat(1_000_000);
const head = (more = "") =>
  `PUT /v1/kv/a HTTP/1.1\r\nhost: 127.0.0.1\r\ncontent-length: ${BODY.length}\r\n${more}\r\n`;

/** Starts a node without a quorum, so that its commands stay pending. */
async function loneNode(sandbox: Sandbox) {
  const [peer] = await sandbox.ports(1);
  const hosted = await startNodeIn(sandbox, "A", { peers: [`127.0.0.1:${peer}`] });
  const connect = () => {
    const client = new RawClient(hosted.port);
    sandbox.atEnd(() => client.socket.destroy());
    return client;
  };
  const pending = async () => {
    const metrics = await (await fetch(`http://127.0.0.1:${hosted.port}/metrics`)).text();
    return Number(/^\w*waiting_commands\S* (\d+)$/m.exec(metrics)![1]);
  };
  /** Fills 64 MiB with writes. One at a time, because an older upload could take the room of one that is still arriving. */
  const fill = async () => {
    for (let count = 1; count <= Math.floor((64 << 20) / BODY.length); count++) {
      connect().send(head().replace("/a", "/a?timeout=60s"), BODY);
      await expect.poll(pending, POLLING).toBe(count);
    }
  };
  return { fill, connect };
}

test.for(["", "te: trailers\r\n"])(
  "a full node refuses a large body before it has arrived, and serves the next request (headers: %j)",
  { tags: "long" },
  async (more, { sandbox }) => {
    const { fill, connect } = await loneNode(sandbox);
    await fill();
    const client = connect();
    client.send(head(more), BODY.slice(0, 10));
    expect(await client.receive(/}/)).toMatch(/^HTTP\/1\.1 429 .*retry-after.*"overloaded"/is);
    client.send(BODY.slice(10), "GET /livez HTTP/1.1\r\nhost: 127.0.0.1\r\n\r\n");
    await client.receive(/HTTP\/1\.1 200/);
  },
);

test("a refused body may arrive slowly, and its connection serves the next request", {
  tags: "long",
}, async ({ sandbox }) => {
  const { fill, connect } = await loneNode(sandbox);
  await fill();
  const [refused, tooLarge] = [connect(), connect()];
  refused.send(head(), BODY.slice(0, 10));
  await refused.receive(/HTTP\/1\.1 429/);
  // A body that is too large is still cut off after a few seconds. The refused one has then waited longer.
  tooLarge.send(head().replace(`${BODY.length}`, "1000000000"), "x");
  expect(await tooLarge.end()).toMatch(/^HTTP\/1\.1 413 /);
  refused.send(BODY.slice(10), "GET /livez HTTP/1.1\r\nhost: 127.0.0.1\r\n\r\n");
  await refused.receive(/HTTP\/1\.1 200/);
});

test("uploads count only with what has arrived, and are refused once the node is full", {
  tags: "long",
}, async ({ sandbox }) => {
  const { fill, connect } = await loneNode(sandbox);
  const stalled = Array.from({ length: 70 }, connect);
  for (const client of stalled) client.send(head(), BODY.slice(0, 10));
  const whole = connect();
  whole.send(head().replace("/a", "/a?timeout=10"), BODY);
  expect(await whole.receive(/}/)).toMatch(/^HTTP\/1\.1 503 /);
  await fill();
  stalled[0]!.send(BODY.slice(10, 900_000));
  await Promise.any(stalled.map((client) => client.receive(/HTTP\/1\.1 429/)));
});

test("a body that is half buffered when the node fills up is not read as requests", { tags: "long" }, async ({
  sandbox,
}) => {
  const { fill, connect } = await loneNode(sandbox);
  const livez = "GET /livez HTTP/1.1\r\nhost: 127.0.0.1\r\n\r\n";
  const body = livez.repeat(BODY.length / livez.length).padEnd(BODY.length, "x");
  const client = connect();
  client.send(livez, head(), body.slice(0, 500_000));
  await client.receive(/HTTP\/1\.1 200/);
  // An upload counts as stalled after 3 s.
  await sleep(3_500);
  await fill();
  client.send(body.slice(500_000), head(), body, livez.replace("\r\n\r\n", "\r\nconnection: close\r\n\r\n"));
  expect((await client.end()).match(/(?<=HTTP\/1\.1 )\d+/g)).toEqual(["200", "429", "429", "200"]);
});

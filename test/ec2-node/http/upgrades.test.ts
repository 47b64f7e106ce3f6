import { describe, expect, onTestFinished, test } from "vitest";
import { CHANNEL_PATH, CHANNEL_PROTOCOL } from "../../../ec2-node/channel.ts";
import { nodeHttpHost } from "../../../ec2-node/http/http-host.ts";
import { listen } from "../../../ec2-node/http/server.ts";
import { PEER_PROTOCOL } from "../../../ec2-node/peers/peer-frames.ts";
import { PeerStreamsIn } from "../../../ec2-node/peers/peer-streams-in.ts";
import { POLLING } from "../../support/until.ts";
import { RawClient } from "./raw-client.ts";

const statuses = (text: string): string[] => text.match(/(?<=HTTP\/1\.1 )\d+/g) ?? [];

/** The server answers each request with its path. A request for the key `held` is answered after `answer`. */
async function serve() {
  const executed: string[] = [];
  const { promise, resolve: answer } = Promise.withResolvers<void>();
  const server = await listen({
    host: "127.0.0.1",
    port: 0,
    hasFastPath: true,
    isHealthy: () => true,
    streams: new PeerStreamsIn({ secret: undefined, exchange: () => new Promise(() => {}), onPeer() {} }),
    async handler(request) {
      const path = new URL(request.url).pathname;
      executed.push(path);
      if (path.endsWith("/held")) await promise;
      return nodeHttpHost.respond(path, { status: 200, headers: {} });
    },
  });
  onTestFinished(() => server.close(0));
  return { client: new RawClient(server.port), executed, answer };
}

describe.each([
  ["a channel", CHANNEL_PATH, CHANNEL_PROTOCOL],
  ["a peer stream", "/raft", PEER_PROTOCOL],
])("a request for %s", (_, path, protocol) => {
  const upgrade = (headers = "") =>
    `GET ${path} HTTP/1.1\r\nhost: n\r\nconnection: upgrade\r\nupgrade: ${protocol}\r\n${headers}\r\n`;

  test("is accepted with an empty body", async () => {
    const { client } = await serve();
    client.send(upgrade("content-length: 0\r\n"));
    expect(statuses(await client.receive(/\r\n\r\n/))).toEqual(["101"]);
  });

  test.each([
    ["the fast path", "GET /v1/kv/held?index=1 HTTP/1.1\r\nhost: n\r\n\r\n"],
    ["node:http", "GET /held HTTP/1.1\r\nhost: n\r\n\r\n"],
  ])("does not overtake a response that is owed on %s", async (_, held) => {
    const { client, executed, answer } = await serve();
    client.send(held + upgrade());
    await expect.poll(() => executed.length, POLLING).toBe(2);
    answer();
    expect(await client.end()).toMatch(new RegExp(`^HTTP/1.1 200 .*/held.*HTTP/1.1 200 .*${path}`, "s"));
  });

  test.each([
    ["a length", "content-length: 1\r\n"],
    ["chunks", "transfer-encoding: chunked\r\n"],
  ])("is served as plain HTTP if it announces a body with %s", async (_, headers) => {
    const { client } = await serve();
    client.send(upgrade(headers));
    expect(statuses(await client.receive(/\r\n\r\n/))).toEqual(["200"]);
  });
});

const put = (key: string, headers = "") =>
  `PUT /v1/kv/${key} HTTP/1.1\r\nhost: n\r\n${headers}content-length: 1\r\n\r\nv`;
const H2C = "connection: Upgrade, HTTP2-Settings\r\nupgrade: h2c\r\nhttp2-settings: AAEAAEAA\r\n";

test("a declined upgrade is its connection's last request", async () => {
  const { client, executed, answer } = await serve();
  client.send(put("held", H2C) + put("second"));
  await expect.poll(() => executed, POLLING).toEqual(["/v1/kv/held"]);
  client.send(put("third"));
  answer();
  const received = await client.end();
  expect(statuses(received)).toEqual(["200"]);
  expect(received).toMatch(/connection: close/i);
  expect(executed).toEqual(["/v1/kv/held"]);
});

test("a client that keeps sending requests after a declined upgrade is cut off", async () => {
  const { client, executed } = await serve();
  client.send(put("held", H2C));
  await expect.poll(() => executed.length, POLLING).toBe(1);
  client.send(put("ignored").repeat(1500));
  expect(await client.end()).toBe("");
  expect(executed).toHaveLength(1);
});

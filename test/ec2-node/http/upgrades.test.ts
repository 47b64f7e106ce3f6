import { describe, expect, onTestFinished, test } from "vitest";
import { CHANNEL_PATH, CHANNEL_PROTOCOL } from "../../../ec2-node/channel.ts";
import { nodeHttpHost } from "../../../ec2-node/http/http-host.ts";
import { listen } from "../../../ec2-node/http/server.ts";
import { PEER_PROTOCOL } from "../../../ec2-node/peers/peer-frames.ts";
import { PeerStreamsIn } from "../../../ec2-node/peers/peer-streams-in.ts";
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
    ["a length", "content-length: 1\r\n"],
    ["chunks", "transfer-encoding: chunked\r\n"],
  ])("is served as plain HTTP if it announces a body with %s", async (_, headers) => {
    const { client } = await serve();
    client.send(upgrade(headers));
    expect(statuses(await client.receive(/\r\n\r\n/))).toEqual(["200"]);
  });
});

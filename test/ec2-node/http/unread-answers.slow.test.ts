import { setTimeout as sleep } from "node:timers/promises";
import { afterEach, describe, expect, test } from "vitest";
import { nodeHttpHost } from "../../../ec2-node/http/http-host.ts";
import type { HttpServer } from "../../../ec2-node/http/server.ts";
import { listen } from "../../../ec2-node/http/server.ts";
import { UnreadAnswers } from "../../../ec2-node/http/unread-answers.ts";
import { POLLING } from "../../support/until.ts";
import { RawClient } from "./raw-client.ts";

/** A body larger than the kernel's socket buffers, so sending it stalls if the client does not read. */
const LARGE = new Uint8Array(16_000_000).fill(0x20);
let piecesMade = 0;
const FORMS = {
  "/v1/kv/whole": () => LARGE.slice(),
  "/v1/kv/same": () => LARGE,
  "/v1/kv/small": () => "small",
  "/v1/kv/pieces": () =>
    new ReadableStream({
      pull(controller) {
        piecesMade++;
        controller.enqueue(LARGE.slice());
      },
    }),
};

const SLOW_POLLING = { ...POLLING, interval: 100 };

let server: HttpServer;
const clients: RawClient[] = [];
afterEach(async () => {
  for (const { socket } of clients.splice(0)) socket.destroy();
  await server.close(0);
});

async function serve(hasFastPath: boolean, shortTimeoutMs: number): Promise<void> {
  const unread = new UnreadAnswers({ maxBytes: 20_000_000, shortTimeoutMs });
  const handler = async (request: { readonly url: string }) => {
    const path = new URL(request.url).pathname as keyof typeof FORMS;
    return nodeHttpHost.respond(FORMS[path](), { status: 200, headers: {} });
  };
  server = await listen({ host: "127.0.0.1", port: 0, handler, hasFastPath, unread });
}

/** Sends `count` requests and never reads the responses. */
function askAndLeave(path: string, count: number): void {
  for (let asked = 0; asked < count; asked++) {
    const client = new RawClient(server.port);
    clients.push(client);
    client.socket.pause();
    client.send(`GET ${path} HTTP/1.1\r\nhost: x\r\n\r\n`);
  }
}

async function statusOf(path: string): Promise<number> {
  const reply = await fetch(server.url + path);
  await reply.arrayBuffer();
  return reply.status;
}

/** Resolves when large answers are refused. */
const areRefused = () => expect.poll(() => statusOf("/v1/kv/same"), SLOW_POLLING).toBe(429);

test("streamed responses pause while clients do not read them, and no new stream starts", async () => {
  await serve(false, 60_000);
  piecesMade = 0;
  askAndLeave("/v1/kv/pieces", 8);
  const madeSoon = async () => {
    const before = piecesMade;
    await sleep(200);
    return piecesMade - before;
  };
  await expect.poll(() => piecesMade, SLOW_POLLING).toBeGreaterThan(0);
  await expect.poll(madeSoon, SLOW_POLLING).toBe(0);
  const { status } = await fetch(`${server.url}/v1/kv/pieces`);
  expect(status).toBe(429);
});

describe.each([
  ["the fast path", true],
  ["node:http", false],
])("unread responses, served by %s", (_name, hasFastPath) => {
  test("while clients leave too many response bytes unread, large responses get 429 and small ones are still sent", async () => {
    await serve(hasFastPath, 60_000);
    askAndLeave("/v1/kv/whole", 4);
    await areRefused();
    const refusal = await fetch(`${server.url}/v1/kv/same`);
    expect(await refusal.json()).toMatchObject({
      code: "overloaded",
      detail: expect.stringMatching(
        /^\d+ MB of responses are waiting for clients to read them: try again later$/,
      ),
    });
    expect(await statusOf("/v1/kv/small")).toBe(200);
    for (const { socket } of clients) socket.destroy();
    await expect.poll(() => statusOf("/v1/kv/whole"), SLOW_POLLING).toBe(200);
  });

  test("clients that read nothing are disconnected", async () => {
    await serve(hasFastPath, 200);
    askAndLeave("/v1/kv/whole", 4);
    await areRefused();
    await expect.poll(() => statusOf("/v1/kv/whole"), SLOW_POLLING).toBe(200);
  });

  test("a response body that many clients share counts once toward the limit of unread bytes", async () => {
    await serve(hasFastPath, 60_000);
    askAndLeave("/v1/kv/same", 8);
    for (let count = 0; count < 10; count++) expect(await statusOf("/v1/kv/same")).toBe(200);
  });
});

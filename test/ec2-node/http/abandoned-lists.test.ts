import { once } from "node:events";
import { connect } from "node:net";
import { expect, onTestFinished, test, vi } from "vitest";
import { nodeHttpHost } from "../../../ec2-node/http/http-host.ts";
import { listen } from "../../../ec2-node/http/server.ts";

/** A list request. An open list blocks the store's compaction, so any kind of disconnect must cancel its stream. */

const REQUEST = "GET /v1/kv/?recurse HTTP/1.1\r\nhost: x\r\n\r\n";

/** A connection to a server whose responses never end. They are ready when `ready` resolves. */
async function connected(ready?: Promise<void>) {
  const cancel = vi.fn();
  const handler = vi.fn(async () => {
    await ready;
    const pull = (controller: ReadableStreamDefaultController) => controller.enqueue(new Uint8Array(1 << 20));
    const list = new ReadableStream({ pull, cancel }, { highWaterMark: 0 });
    return nodeHttpHost.respond(list, { status: 200, headers: {} });
  });
  const server = await listen({ host: "127.0.0.1", port: 0, handler, hasFastPath: true });
  onTestFinished(() => server.close(0));
  const socket = connect(server.port, "127.0.0.1");
  const ask = async (count: number) => {
    socket.write(REQUEST.repeat(count));
    await expect.poll(() => handler.mock.calls.length).toBe(count);
  };
  return { socket, ask, cancelled: () => cancel.mock.calls.length };
}

test.each([1, 20])(
  "%i pipelined key listings are cancelled if the client disconnects before a response is ready",
  async (count) => {
    let finish = (): void => undefined;
    const { socket, ask, cancelled } = await connected(new Promise((resolve) => (finish = resolve)));
    await ask(count);
    await once(socket.end().resume(), "close");
    finish();
    await expect.poll(cancelled).toBe(count);
  },
);

test.each([1, 20])(
  "all response streams are cancelled if the client disconnects during the first of %i pipelined key listings",
  async (count) => {
    const { socket, ask, cancelled } = await connected();
    await ask(count);
    socket.destroy();
    await expect.poll(cancelled).toBe(count);
  },
);

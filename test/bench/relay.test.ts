import { once } from "node:events";
import type { AddressInfo, Server, Socket } from "node:net";
import { connect, createServer } from "node:net";
import { text } from "node:stream/consumers";
import { expect, onTestFinished, test, vi } from "vitest";
import { openRelay } from "../../bench/relay.ts";

const portOf = (server: Server) => (server.address() as AddressInfo).port;

async function through(delayMs: number, onConnection: (socket: Socket) => void): Promise<Socket> {
  const server = createServer({ allowHalfOpen: true }, onConnection);
  await once(server.listen(0, "127.0.0.1"), "listening");
  const relay = await openRelay({ from: 0, to: portOf(server), delayMs });
  const client = connect({ host: "127.0.0.1", port: portOf(relay), noDelay: true });
  onTestFinished(() => {
    client.destroy();
    relay.close();
    server.close();
  });
  return client;
}

test("an echo takes the delay in each direction", async () => {
  const client = await through(25, (socket) => socket.pipe(socket));
  const sentAt = performance.now();
  client.write("?");
  await once(client, "data");
  expect(performance.now() - sentAt).toBeGreaterThanOrEqual(49);
});

test("bytes do not wait for the delay of those before them", async () => {
  vi.useFakeTimers({ toFake: ["setTimeout", "performance"] });
  onTestFinished(() => void vi.useRealTimers());
  const socket = Promise.withResolvers<Socket>();
  const client = await through(10, socket.resolve);
  const far = await socket.promise;
  // The relay is in this process: it has read loopback's bytes after a few turns of the event loop.
  const relayHasRead = async () => {
    for (let turn = 0; turn < 20; turn++) await new Promise(setImmediate);
  };
  for (const letter of "ab") {
    client.write(letter);
    await relayHasRead();
    vi.advanceTimersByTime(4);
  }
  for (const [afterMs, letter] of [
    [2, "a"],
    [4, "b"],
  ] as const) {
    vi.advanceTimersByTime(afterMs);
    expect(String(await once(far, "data"))).toBe(letter);
  }
  far.destroy();
});

test("bytes keep their order, and the end comes after them", async () => {
  const client = await through(3, (socket) => socket.pipe(socket));
  const lines = Array.from({ length: 200 }, (_, number) => `${number}\n`.repeat(500));
  for (const line of lines) client.write(line);
  expect(await text(client.end())).toBe(lines.join(""));
});

test("a reset at the far side ends the caller's connection", async () => {
  const client = await through(3, (socket) => socket.on("data", () => socket.resetAndDestroy()));
  client.write("?");
  expect(await text(client)).toBe("");
});

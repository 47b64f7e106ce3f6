import { once } from "node:events";
import type { AddressInfo } from "node:net";
import { createServer } from "node:net";
import { expect, onTestFinished, test, vi } from "vitest";
import { PeerTransport } from "../../../ec2-node/peers/peer-transport.ts";

const TIMEOUT_MS = 100;

test.for([
  { peer: "has not answered a new connection yet", isListening: true },
  { peer: "refuses connections", isListening: false },
])("whether a peer that $peer accepts slowly: $isListening", { tags: "long" }, async ({ isListening }) => {
  const server = createServer((socket) => socket.on("error", () => {}).resume()).listen(0, "127.0.0.1");
  await once(server, "listening");
  const address = `http://127.0.0.1:${(server.address() as AddressInfo).port}`;
  const transport = new PeerTransport();
  onTestFinished(() => {
    transport.close();
    server.close();
  });
  if (!isListening) await once(server.close(), "close");
  await expect(transport.post(address, "{}", TIMEOUT_MS)).rejects.toThrow();
  expect(transport.acceptsSlowly(address, TIMEOUT_MS)).toBe(isListening);
});

test("a peer that accepts connections and drops them counts as slow for 4.5 s from the first", {
  tags: "long",
}, async () => {
  const server = createServer((socket) => socket.once("data", () => socket.destroy())).listen(0, "127.0.0.1");
  await once(server, "listening");
  const address = `http://127.0.0.1:${(server.address() as AddressInfo).port}`;
  const transport = new PeerTransport();
  onTestFinished(() => {
    transport.close();
    server.close();
  });
  for (const now of [0, 4_400, 4_600]) {
    vi.spyOn(performance, "now").mockReturnValue(now);
    await transport.connect(address);
    expect(transport.acceptsSlowly(address, TIMEOUT_MS)).toBe(now < 4_500);
  }
});

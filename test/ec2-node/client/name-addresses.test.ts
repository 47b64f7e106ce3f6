import dns from "node:dns";
import { once } from "node:events";
import type { Socket } from "node:net";
import { createServer } from "node:net";
import { expect, onTestFinished, test, vi } from "vitest";
import { nodeHttpHost } from "../../../ec2-node/http/http-host.ts";
import { listen } from "../../../ec2-node/http/server.ts";
import { createCaller } from "../../../shared/client/caller.ts";
import type { ClientTransport } from "../../../shared/client/transport/exchange.ts";
import { perform } from "../../../shared/client/transport/perform.ts";
import { NODE_TRANSPORTS } from "../../support/node-transports.ts";
import { POLLING } from "../../support/until.ts";

/** macOS has only one loopback address. */
const ON_LINUX = process.platform === "linux";
const [FIRST, SECOND] = ["127.0.0.2", "127.0.0.3"];

function resolveTo(...addresses: string[]): void {
  const found = addresses.map((address) => ({ address, family: 4 }));
  const lookup = (_name: string, _options: object, callback: (error: null, found: object) => void) =>
    setImmediate(() => callback(null, found));
  const spy = vi.spyOn(dns, "lookup").mockImplementation(lookup as never);
  onTestFinished(() => spy.mockRestore());
}

/** A node that responds with its address. An unhealthy one does not respond. */
async function nodeAt(host: string, port = 0, isHealthy = true): Promise<number> {
  const handler = () =>
    isHealthy
      ? Promise.resolve(nodeHttpHost.respond(host, { status: 200, headers: {} }))
      : new Promise<never>(() => undefined);
  const server = await listen({ host, port, handler, isHealthy: () => isHealthy });
  onTestFinished(() => server.close(0));
  return server.port;
}

function asker(port: number, transport: ClientTransport): () => Promise<string> {
  const caller = createCaller({ nodes: [`http://store.test:${port}`] }, transport);
  return () =>
    perform(caller, {
      message: { method: "GET", target: "/v1/kv/x" },
      safety: "read",
      ask: "leader",
      read: ({ body }) => ({ value: Buffer.from(body).toString() }),
    });
}

test.skipIf(!ON_LINUX).each(NODE_TRANSPORTS)(
  "over $name, a call leaves an address whose node is frozen or unhealthy",
  { tags: "long" },
  async ({ create }) => {
    const port = await nodeAt(SECOND);
    const held: Socket[] = [];
    const frozen = createServer((socket) => held.push(socket)).listen(port, FIRST);
    await once(frozen, "listening");
    onTestFinished(() => void [frozen.close(), held.map((socket) => socket.destroy())]);
    await nodeAt("127.0.0.4", port, false);
    for (const bad of [FIRST, "127.0.0.4"]) {
      resolveTo(bad, SECOND);
      expect(await asker(port, create())()).toBe(SECOND);
    }
  },
);

test.skipIf(!ON_LINUX).each(NODE_TRANSPORTS)(
  "over $name, a busy client follows a change of DNS",
  { tags: "long" },
  async ({ create }) => {
    const port = await nodeAt(FIRST);
    await nodeAt(SECOND, port);
    resolveTo(FIRST);
    const ask = asker(port, create());
    expect(await ask()).toBe(FIRST);
    resolveTo(SECOND);
    const now = performance.now.bind(performance);
    for (const aheadMs of [5_000, 10_001]) {
      const clock = vi.spyOn(performance, "now").mockImplementation(() => now() + aheadMs);
      const lookups = vi.mocked(dns.lookup).mock.calls.length;
      await expect
        .poll(() => ask().then(() => vi.mocked(dns.lookup).mock.calls.length), POLLING)
        .toBeGreaterThan(lookups);
      await new Promise(setImmediate);
      clock.mockRestore();
    }
    await expect.poll(ask, POLLING).toBe(SECOND);
  },
);

import { once } from "node:events";
import { createServer } from "node:http";
import type { AddressInfo, Socket } from "node:net";
import { text } from "node:stream/consumers";
import { setTimeout as sleep } from "node:timers/promises";
import type { TestContext } from "vitest";
import { describe, test } from "vitest";
import { PeerStreamsIn } from "../../../ec2-node/peers/peer-streams-in.ts";
import { PeerTransport } from "../../../ec2-node/peers/peer-transport.ts";
import { Throttle } from "../../support/process/throttle.ts";

const TIMEOUT_MS = 1500;
const LONG_MS = 30_000;
/** A body that takes at least two seconds to cross the slow link. */
const LARGE = "x".repeat(500_000);

type Kind = "a stream" | "plain HTTP";

/** Starts a peer behind a 2 Mbit/s link. It responds to each RPC with the length of the request body. */
async function slowPeer(kind: Kind, { onTestFinished }: TestContext) {
  const streams = new PeerStreamsIn({
    secret: undefined,
    exchange: async ({ length }) => ({ status: 200, body: String(length), peer: null }),
    onPeer: () => undefined,
  });
  const server = createServer((request, response) => {
    text(request).then(
      ({ length }) => response.end(String(length)),
      () => undefined,
    );
  });
  if (kind !== "plain HTTP") {
    server.on("upgrade", (request, socket, head) => {
      if (streams.accepts(request)) streams.take(socket as Socket, head);
    });
  }
  await once(server.listen(0, "127.0.0.1"), "listening");
  const { port } = server.address() as AddressInfo;
  const link = new Throttle(250);
  const transport = new PeerTransport();
  onTestFinished(() => {
    for (const part of [transport, link, streams, server]) part.close();
  });
  const url = await link.before(port);
  // Open two connections, as a node does for log entries and for control messages.
  await Promise.all([transport.post(url, "", LONG_MS), transport.post(url, "", LONG_MS)]);
  return { transport, link, url };
}

describe.concurrent("over a slow link", () => {
  test("an RPC that makes progress on a slow link does not time out, and queues little data", {
    tags: "long",
  }, async (context) => {
    const { transport, link, url } = await slowPeer("a stream", context);
    context.expect((await transport.post(url, LARGE, TIMEOUT_MS)).body).toBe("500000");
    context.expect(link.accepted).toBeLessThan(501_000);
    context.expect(link.maxQueued).toBeLessThan(LARGE.length / 2);
  });

  test("an RPC that stops making progress times out, and its remaining bytes are not sent", async (context) => {
    const { transport, link, url } = await slowPeer("a stream", context);
    link.bytesPerMs = 0;
    await context.expect(transport.post(url, LARGE, 100)).rejects.toMatchObject({ failure: "timeout" });
    context.expect(link.accepted).toBeLessThan(20_000);
  });

  for (const kind of ["a stream", "plain HTTP"] as const) {
    test(`the transport knows whether it gets receipts over ${kind}`, async (context) => {
      const { transport, url } = await slowPeer(kind, context);
      context.expect(transport.getsReceipts(url)).toBe(kind === "a stream");
    });
  }

  test("binary bodies are sent without text encoding even while all streams are busy", async (context) => {
    const { transport, url } = await slowPeer("a stream", context);
    const busy = [transport.post(url, "", LONG_MS), transport.post(url, "", LONG_MS)];
    context.expect(transport.carriesBytes(url)).toBe(true);
    context.expect((await transport.post(url, new Uint8Array(3), LONG_MS)).body).toBe("3");
    await Promise.all(busy);
  });

  test("on plain HTTP, a large RPC does not time out while the peer answers other RPCs", {
    tags: "long",
  }, async (context) => {
    const { transport, link, url } = await slowPeer("plain HTTP", context);
    link.bytesPerMs = 0;
    // The small RPC is first in the link's queue, and its response arrives after the large RPC has begun.
    const before = link.accepted;
    const small = transport.post(url, "", LONG_MS);
    while (link.accepted === before) await sleep(1);
    const large = transport.post(url, LARGE, TIMEOUT_MS);
    link.bytesPerMs = 250;
    await small;
    // Speed the link up after the wait, because no further response will extend the large RPC's timeout.
    await sleep(TIMEOUT_MS + 100);
    link.bytesPerMs = LARGE.length;
    context.expect((await large).body).toBe("500000");
  });

  test("on plain HTTP, a large RPC to an unresponsive peer times out", async (context) => {
    const { transport, link, url } = await slowPeer("plain HTTP", context);
    link.bytesPerMs = 0;
    await context.expect(transport.post(url, LARGE, 100)).rejects.toMatchObject({ failure: "timeout" });
  });
});

import { once } from "node:events";
import { createServer as createHttpServer } from "node:http";
import type { AddressInfo, Socket } from "node:net";
import { createServer } from "node:net";
import { setTimeout as sleep } from "node:timers/promises";
import { expect, onTestFinished, test, vi } from "vitest";
import { PeerStreamsIn } from "../../../ec2-node/peers/peer-streams-in.ts";
import { PeerTransport } from "../../../ec2-node/peers/peer-transport.ts";
import { until } from "../../support/until.ts";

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

test.for([
  ["a stream", ""],
  ["HTTP", "/prefix"],
])(
  "over %s, a silent peer with an open port counts as slow for 4.5 s, once in each outage",
  { tags: "long" },
  async ([, prefix]) => {
    const exchange = async () => ({ status: 200, body: "{}", peer: null });
    const streams = new PeerStreamsIn({ secret: undefined, exchange, onPeer: () => undefined });
    const http = createHttpServer((_, response) => response.end("{}"));
    http.on("upgrade", (_, socket, head) => streams.take(socket as Socket, head));
    const sockets: Socket[] = [];
    let serves = false;
    const server = createServer((socket) => {
      sockets.push(socket.on("error", () => {}));
      if (serves) http.emit("connection", socket);
    });
    await once(server.listen(0, "127.0.0.1"), "listening");
    const address = `http://127.0.0.1:${(server.address() as AddressInfo).port}${prefix}`;
    const transport = new PeerTransport();
    const reset = () => sockets.splice(0).map((socket) => socket.destroy());
    onTestFinished(() => void [transport.close(), server.close(), reset()]);
    let now = 0;
    vi.spyOn(performance, "now").mockImplementation(() => now);

    /** Returns whether a new connection counts as slow after 4.4 s and after 4.6 s. */
    async function hang(): Promise<boolean[]> {
      serves = false;
      transport.closeIdle(address);
      const failed = transport.post(address, "{}", 60_000).catch(() => undefined);
      await until("the connection is accepted", () => transport.acceptsSlowly(address, TIMEOUT_MS));
      const verdicts = [4_400, 200].map((ms) => {
        now += ms;
        return transport.acceptsSlowly(address, TIMEOUT_MS);
      });
      await until("the server has the connection", () => sockets.length > 0);
      reset();
      await failed;
      // A failed request stays pending until its "close" event, which comes at the end of this turn.
      await sleep(0);
      return verdicts;
    }
    expect(await hang()).toEqual([true, false]);
    expect(await hang()).toEqual([false, false]);
    serves = true;
    await transport.post(address, "{}", 60_000);
    reset();
    expect(await hang()).toEqual([true, false]);
    // The peer was deposed. Followers do not call each other, so nothing shows its recovery before it leads again.
    now += 3_600_000;
    expect(await hang()).toEqual([true, false]);
  },
);

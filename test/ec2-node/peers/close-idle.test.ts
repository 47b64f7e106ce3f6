import { once } from "node:events";
import { mkdtempSync, rmSync } from "node:fs";
import type { RequestListener } from "node:http";
import { createServer } from "node:http";
import { createServer as createTlsServer } from "node:https";
import type { AddressInfo, Socket } from "node:net";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { text } from "node:stream/consumers";
import { describe, expect, onTestFinished, test } from "vitest";
import { createCa } from "../../../cli/certs/issue.ts";
import { PeerStreamsIn } from "../../../ec2-node/peers/peer-streams-in.ts";
import { PeerTransport } from "../../../ec2-node/peers/peer-transport.ts";
import { NodeTls } from "../../../ec2-node/tls/node-tls.ts";
import { TlsTransport } from "../../../ec2-node/tls/tls-transport.ts";
import { cuttable } from "../../../shared/peers/cuttable-transport.ts";
import { writeSet } from "../tls/support.ts";

const LONG_MS = 20_000;

async function secured() {
  const directory = mkdtempSync(join(tmpdir(), "raft-lite-close-idle-"));
  const { files, pem } = await writeSet(directory, await createCa());
  const tls = new NodeTls(files, () => undefined);
  onTestFinished(() => {
    tls.close();
    rmSync(directory, { recursive: true });
  });
  return { pem, transport: new TlsTransport(tls, {}) };
}

describe.each([
  ["a stream", false, ""],
  ["a stream over TLS", true, ""],
  ["HTTP", false, "/prefix"],
  ["HTTPS", true, "/prefix"],
])("a peer that is reached by %s", (_, hasTls, prefix) => {
  test("`closeIdle` gives the next RPC a new connection, and leaves an RPC in flight alone", async () => {
    const held = { arrived: Promise.withResolvers<void>(), answer: Promise.withResolvers<void>() };
    async function exchange(body: unknown) {
      if (body === "hold") {
        held.arrived.resolve();
        await held.answer.promise;
      }
      return { status: 200, body: "{}", peer: null };
    }
    const serve: RequestListener = async (req, res) => res.end((await exchange(await text(req))).body);
    const tls = hasTls ? await secured() : null;
    const server = tls ? createTlsServer(tls.pem, serve) : createServer(serve);
    const streams = new PeerStreamsIn({ secret: undefined, exchange, onPeer: () => undefined });
    const sockets: Socket[] = [];
    server.on("upgrade", (_req, socket, head) => streams.take(socket as Socket, head));
    server.on("connection", (socket) => sockets.push(socket as Socket));
    await once(server.listen(0, "127.0.0.1"), "listening");
    const own = tls?.transport ?? new PeerTransport();
    onTestFinished(() => {
      own.close();
      streams.close();
      server.close().closeAllConnections();
    });
    const transport = cuttable(own, () => false);
    const address = `http://127.0.0.1:${(server.address() as AddressInfo).port}${prefix}`;

    await transport.post(address, "{}", LONG_MS);
    transport.closeIdle?.("http://127.0.0.1:1");
    await transport.post(address, "{}", LONG_MS);
    expect(sockets).toHaveLength(1);
    transport.closeIdle?.(address);
    const inFlight = transport.post(address, "hold", LONG_MS);
    await held.arrived.promise;
    expect(sockets).toHaveLength(2);
    transport.closeIdle?.(address);
    held.answer.resolve();
    expect((await inFlight).status).toBe(200);
  });
});

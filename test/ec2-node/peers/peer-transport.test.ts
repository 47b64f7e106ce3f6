import { once } from "node:events";
import type { IncomingMessage, ServerResponse } from "node:http";
import { createServer } from "node:http";
import type { AddressInfo } from "node:net";
import { connect, createServer as createTcpServer, Socket } from "node:net";
import { text } from "node:stream/consumers";
import { afterEach, describe, expect, test, vi } from "vitest";
import { nodeHttpHost } from "../../../ec2-node/http/http-host.ts";
import type { HttpServer } from "../../../ec2-node/http/server.ts";
import { listen } from "../../../ec2-node/http/server.ts";
import { encodeFrame, PEER_PROTOCOL } from "../../../ec2-node/peers/peer-frames.ts";
import { PeerStreamsIn } from "../../../ec2-node/peers/peer-streams-in.ts";
import { PeerTransport } from "../../../ec2-node/peers/peer-transport.ts";
import { createHandler } from "../../../shared/http/handler.ts";
import { RAFT_BODY_LIMIT_BYTES } from "../../../shared/http/limits.ts";
import type { ExchangeReply } from "../../../shared/peers/wire/exchange.ts";
import type { ExchangeBody } from "../../../shared/replica/ports.ts";
import { MAX_PIPELINED_RPCS } from "../../../shared/replica/ports.ts";
import { EMPTY_STORE, fakeNode } from "../../shared/http/support.ts";
import { acceptedSockets } from "../../support/process/accepted-sockets.ts";
import { RawClient } from "../http/raw-client.ts";
import type { TransportHarness } from "./transport-conformance.ts";
import { testTransport } from "./transport-conformance.ts";

const LONG_MS = 20_000;

type Exchange = (body: ExchangeBody) => Promise<Pick<ExchangeReply, "status" | "body">>;

/** Creates the servers and transports of one test, and closes them afterwards. */
class Harness {
  readonly #ends: (() => unknown)[] = [];
  /** The peers that the server has identified, each with its connection. */
  readonly tagged: { readonly socket: Socket; readonly peer: string }[] = [];
  /** For each RPC received, whether it came over a peer stream or plain HTTP. */
  readonly heard: ("stream" | "plain")[] = [];

  transport(secret?: string | (() => string)): PeerTransport {
    const transport = new PeerTransport({ secret });
    this.#ends.push(() => transport.close());
    return transport;
  }

  /** A node's server, as serve-node.ts makes it. */
  async node(exchange: Exchange, secret?: string | (() => string)): Promise<HttpServer> {
    const answer = async (way: "stream" | "plain", body: ExchangeBody) => {
      this.heard.push(way);
      return { ...(await exchange(body)), peer: "B" };
    };
    const api = fakeNode({ exchange: (body) => answer("plain", body) });
    const server = await listen({
      host: "127.0.0.1",
      port: 0,
      handler: createHandler(api, EMPTY_STORE, { host: nodeHttpHost, secret }),
      streams: new PeerStreamsIn({
        secret,
        exchange: (body) => answer("stream", body),
        onPeer: (socket, peer) => this.tagged.push({ socket, peer }),
      }),
    });
    this.#ends.push(() => server.close(0));
    return server;
  }

  /** A server that speaks HTTP and no streams, like a Durable Object or a proxy. */
  async plain(serve: (req: IncomingMessage, res: ServerResponse) => void): Promise<string> {
    const server = createServer((req, res) => {
      if (req.method === "POST") serve(req, res);
      else res.writeHead(405).end();
    }).listen(0, "127.0.0.1");
    await once(server, "listening");
    this.#ends.push(() => server.close().closeAllConnections());
    return `http://127.0.0.1:${(server.address() as AddressInfo).port}`;
  }

  async tcp(serve: (socket: Socket) => void): Promise<string> {
    const open = new Set<Socket>();
    const server = createTcpServer((socket) => {
      open.add(socket.on("error", () => undefined));
      serve(socket);
    }).listen(0, "127.0.0.1");
    await once(server, "listening");
    this.#ends.push(() => {
      server.close();
      for (const socket of open) socket.destroy();
    });
    return `http://127.0.0.1:${(server.address() as AddressInfo).port}`;
  }

  async unusedAddress(): Promise<string> {
    const server = createTcpServer().listen(0, "127.0.0.1");
    await once(server, "listening");
    const { port } = server.address() as AddressInfo;
    await once(server.close(), "close");
    return `http://127.0.0.1:${port}`;
  }

  async close(): Promise<void> {
    for (const end of this.#ends.splice(0).reverse()) await end();
  }
}

function conformanceHarness(harness: Harness, peer: TransportHarness["peer"]): TransportHarness {
  return {
    transport: harness.transport(),
    peer,
    hangingUp: () => harness.tcp((socket) => void socket.once("data", () => socket.destroy())),
    unusedAddress: () => harness.unusedAddress(),
    close: () => harness.close(),
  };
}

testTransport("PeerTransport, between nodes,", async () => {
  const harness = new Harness();
  return conformanceHarness(
    harness,
    async (answer) => (await harness.node((body) => answer(body as string))).url,
  );
});

testTransport("PeerTransport, where there are no streams,", async () => {
  const harness = new Harness();
  return conformanceHarness(harness, (answer) =>
    harness.plain(async (req, res) => {
      const { status, body } = await answer(await text(req));
      res.writeHead(status).end(body);
    }),
  );
});

describe("a peer stream", () => {
  let harness = new Harness();
  afterEach(async () => {
    vi.useRealTimers();
    await harness.close();
    harness = new Harness();
  });

  const echo: Exchange = async (body) => ({ status: 200, body });

  test("a peer stream carries sequential RPCs, and binary bodies unchanged", async () => {
    const { url } = await harness.node(echo);
    const transport = harness.transport();
    expect(transport.carriesBytes(url)).toBe(false);
    expect(await transport.post(url, "first", LONG_MS)).toEqual({ status: 200, body: "first" });
    expect(transport.carriesBytes(url)).toBe(true);
    const bytes = Uint8Array.of(0xb1, 0, 255, 128);
    const reply = await transport.post(url, bytes, LONG_MS);
    expect(new Uint8Array(reply.body as Uint8Array)).toEqual(bytes);
    for (let i = 0; i < 5; i++) await transport.post(url, `${i}`, LONG_MS);
    expect(new Set(harness.tagged.map(({ socket }) => socket)).size).toBe(1);
    expect(harness.tagged[0]?.peer).toBe("B");
    expect(new Set(harness.heard)).toEqual(new Set(["stream"]));
  });

  test("`connect()` opens two streams in advance, one for log entries and one for control messages", async () => {
    const { url, port } = await harness.node(echo);
    const transport = harness.transport();
    const accepted = acceptedSockets(port);
    await Promise.all([url, url, url].map((address) => transport.connect(address)));
    expect(accepted).toHaveLength(2);
    await Promise.all([
      transport.post(url, "", LONG_MS, "entries"),
      transport.post(url, "", LONG_MS, "control"),
    ]);
    await transport.connect(url);
    expect(accepted).toHaveLength(2);
    expect(harness.heard).toEqual(["stream", "stream"]);
  });

  test("`connect()` does not throw if no stream can be opened", async () => {
    const transport = harness.transport();
    for (const address of [await harness.unusedAddress(), await harness.plain(() => {}), "no address"]) {
      await transport.connect(address);
      expect(transport.carriesBytes(address)).toBe(false);
    }
  });

  test("if a change of the secret invalidates the pre-opened peer streams, only the first RPC fails", async () => {
    let secret = "old";
    const { url } = await harness.node(echo, () => secret);
    const transport = harness.transport(() => secret);
    await transport.connect(url);
    secret = "new";
    await expect(transport.post(url, "{}", LONG_MS)).rejects.toMatchObject({ failure: "broken" });
    expect((await transport.post(url, "{}", LONG_MS)).status).toBe(200);
  });

  test("a peer stream carries large bodies in both directions", { tags: "long" }, async () => {
    const { url } = await harness.node(echo);
    const body = "\u00e4".repeat(RAFT_BODY_LIMIT_BYTES / 2);
    expect((await harness.transport().post(url, body, LONG_MS)).body === body).toBe(true);
  });

  test("a body beyond the limit is refused with 413", async () => {
    const { url } = await harness.node(echo);
    const transport = harness.transport();
    await transport.post(url, "", LONG_MS);
    const reply = await transport.post(url, "x".repeat(RAFT_BODY_LIMIT_BYTES + 1), LONG_MS);
    expect(reply.status).toBe(413);
    expect(JSON.parse(reply.body as string)).toMatchObject({ code: "body-too-large" });
    expect(harness.heard).toHaveLength(1);
  });

  test("a caller without the secret gets no stream, and gets 401 over plain HTTP", async () => {
    const { url } = await harness.node(echo, "right");
    expect((await harness.transport("wrong").post(url, "{}", LONG_MS)).status).toBe(401);
    expect((await harness.transport().post(url, "{}", LONG_MS)).status).toBe(401);
    expect(harness.heard).toEqual([]);
    expect((await harness.transport("right").post(url, "{}", LONG_MS)).status).toBe(200);
    expect(harness.heard).toEqual(["stream"]);
  });

  test("a peer stream closes when the secret that opened it is revoked", async () => {
    let secret = "old";
    const { url } = await harness.node(echo, () => secret);
    const transport = harness.transport("old");
    expect((await transport.post(url, "{}", LONG_MS)).status).toBe(200);
    secret = "new";
    await expect(transport.post(url, "{}", LONG_MS)).rejects.toThrow();
    expect(harness.heard).toEqual(["stream"]);
  });

  test("the transport does not keep requesting an upgrade from a peer without stream support", async () => {
    const methods: (string | undefined)[] = [];
    const server = createServer((req, res) => {
      methods.push(req.method);
      req.resume().on("end", () => res.writeHead(req.method === "POST" ? 200 : 404).end("{}"));
    }).listen(0, "127.0.0.1");
    await once(server, "listening");
    const url = `http://127.0.0.1:${(server.address() as AddressInfo).port}`;
    const transport = harness.transport();
    for (let i = 0; i < 3; i++) await transport.post(url, "{}", LONG_MS);
    expect(methods).toEqual(["GET", "POST", "POST", "POST"]);
    expect(transport.carriesBytes(url)).toBe(false);
    server.close().closeAllConnections();
  });

  test("the transport falls back to plain POSTs if the upgrade request gets no response", {
    tags: "long",
  }, async () => {
    const asked: string[] = [];
    const server = createServer((req, res) => {
      asked.push(req.method ?? "");
      if (req.method === "POST") res.end("{}");
    }).listen(0, "127.0.0.1");
    await once(server, "listening");
    const transport = harness.transport();
    try {
      const address = `http://127.0.0.1:${(server.address() as AddressInfo).port}`;
      for (let rpc = 0; rpc < 3; rpc++) {
        expect(await transport.post(address, "{}", 2_000)).toMatchObject({ status: 200, body: "{}" });
      }
      // node:http counts an upgrade without a handler as a request.
      expect(asked).toEqual(["GET", "POST", "POST", "POST"]);
    } finally {
      server.close().closeAllConnections();
    }
  });

  test("the transport requests no stream upgrade from a URL with a path prefix, because node processes have no prefix", async () => {
    const methods: (string | undefined)[] = [];
    const url = await harness.plain((req, res) => {
      methods.push(`${req.method} ${req.url}`);
      req.resume().on("end", () => res.end("{}"));
    });
    await harness.transport().post(`${url}/A`, "{}", LONG_MS);
    expect(methods).toEqual(["POST /A/raft"]);
  });

  test("concurrent RPCs each use a separate stream", async () => {
    const waiting: (() => void)[] = [];
    const { url } = await harness.node(async (body) => {
      await new Promise<void>((resolve) => {
        waiting.push(resolve);
        if (waiting.length === 2) for (const next of waiting) next();
      });
      return { status: 200, body };
    });
    const transport = harness.transport();
    const replies = await Promise.all(["a", "b"].map((body) => transport.post(url, body, LONG_MS)));
    expect(replies.map(({ body }) => body)).toEqual(["a", "b"]);
    expect(new Set(harness.tagged.map(({ socket }) => socket)).size).toBe(2);
  });

  test("closing the transport closes its stream at the peer", async () => {
    const { url } = await harness.node(echo);
    const transport = harness.transport();
    await transport.post(url, "", LONG_MS);
    const socket = harness.tagged[0]!.socket;
    transport.close();
    await once(socket, "close");
  });

  test("a stream to a peer that has stopped is not reused", async () => {
    const server = await harness.node(echo);
    const transport = harness.transport();
    await transport.post(server.url, "", LONG_MS);
    await server.close(0);
    await expect.poll(() => transport.carriesBytes(server.url), { timeout: LONG_MS }).toBe(false);
    await expect(transport.post(server.url, "", LONG_MS)).rejects.toMatchObject({ failure: "refused" });
  });

  test("a closed server accepts no new stream", () => {
    const streams = new PeerStreamsIn({
      secret: undefined,
      exchange: () => Promise.reject(new Error("not to be asked")),
      onPeer: () => undefined,
    });
    streams.close();
    const socket = new Socket();
    streams.take(socket, Buffer.alloc(0));
    expect(socket.destroyed).toBe(true);
  });

  test("a stream whose peer does not read its replies is closed before they fill memory", {
    tags: "long",
  }, async () => {
    const reply = "x".repeat(1 << 20);
    const { port } = await harness.node(async () => ({ status: 200, body: reply }));
    const socket = connect(port, "127.0.0.1").on("error", () => undefined);
    const ended = once(socket, "close");
    socket.write(`GET /raft HTTP/1.1\r\nhost: x\r\nconnection: upgrade\r\nupgrade: ${PEER_PROTOCOL}\r\n\r\n`);
    await once(socket, "data");
    socket.pause();
    for (let rpcs = 0; rpcs < 100 && !harness.tagged[0]?.socket.destroyed; rpcs++) {
      socket.write(encodeFrame(0, "{}"));
      await expect
        .poll(() => harness.heard.length > rpcs || harness.tagged[0]?.socket.destroyed, { timeout: LONG_MS })
        .toBe(true);
    }
    expect(harness.heard.length).toBeLessThan(100);
    socket.resume();
    await ended;
  });

  test("a timed-out RPC closes its stream, so the late reply never reaches a later RPC", async () => {
    const late = Promise.withResolvers<void>();
    const { url } = await harness.node(async (body) => {
      if (body === "late") await late.promise;
      return { status: 200, body };
    });
    const transport = harness.transport();
    await transport.post(url, "opens the stream", LONG_MS);
    await expect(transport.post(url, "late", 50)).rejects.toMatchObject({ failure: "timeout" });
    late.resolve();
    expect((await transport.post(url, "next", LONG_MS)).body).toBe("next");
  });

  test("each RPC on a stream has its own timeout, independent of earlier RPCs", async () => {
    const never = new Promise<never>(() => undefined);
    const { url } = await harness.node(async (body) => (body === "silence" ? never : { status: 200, body }));
    const transport = harness.transport();
    vi.useFakeTimers({ toFake: ["setTimeout", "clearTimeout", "performance"] });
    const expectTimeoutAfter = async (ms: number) => {
      const failed = vi.fn();
      transport.post(url, "silence", ms).catch(failed);
      await vi.advanceTimersByTimeAsync(ms - 1);
      expect(failed).not.toHaveBeenCalled();
      await vi.advanceTimersByTimeAsync(1);
      expect(failed.mock.calls).toMatchObject([[{ failure: "timeout" }]]);
    };
    // Each RPC reuses the stream of the previous RPCs.
    await transport.post(url, "first", LONG_MS);
    await transport.post(url, "short", 200);
    await vi.advanceTimersByTimeAsync(100);
    await expectTimeoutAfter(300);

    await transport.post(url, "long", 100 * LONG_MS);
    await expectTimeoutAfter(50);
  });

  describe("with pipelined RPCs", () => {
    /** Starts a node that holds each RPC until the test releases it, and a transport with an idle stream to that node. */
    async function held() {
      const answers = new Map<string, () => void>();
      const { url } = await harness.node(async (body) => {
        if (body !== "") await new Promise<void>((resolve) => answers.set(String(body), resolve));
        return { status: 200, body };
      });
      const transport = harness.transport();
      await transport.post(url, "", LONG_MS);
      return {
        url,
        transport,
        answers,
        heard: (count: number) => vi.waitUntil(() => answers.size === count),
      };
    }

    test("pipelined RPCs arrive in order, and each gets its own reply", async () => {
      const { url, transport, answers, heard } = await held();
      const bodies = Array.from({ length: MAX_PIPELINED_RPCS }, (_, at) =>
        `${at}`.padEnd(at % 2 ? 2 : 200_000),
      );
      expect(transport.pipelines(url, "entries")).toBe(false);
      const replies = bodies.map((body) => transport.post(url, body, LONG_MS, "entries"));
      expect(transport.pipelines(url, "entries")).toBe(true);
      await heard(bodies.length);
      expect([...answers.keys()]).toEqual(bodies);
      for (const answer of [...answers.values()].reverse()) answer();
      expect((await Promise.all(replies)).map(({ body }) => body)).toEqual(bodies);
      expect(new Set(harness.tagged.map(({ socket }) => socket)).size).toBe(1);
      expect(transport.pipelines(url, "entries")).toBe(false);
    });

    test("a pending RPC with log entries does not block a control RPC such as a heartbeat", async () => {
      const { url, transport, answers, heard } = await held();
      transport.post(url, "entries", LONG_MS, "entries").catch(() => {});
      const heartbeat = transport.post(url, "heartbeat", LONG_MS, "control");
      await heard(2);
      answers.get("heartbeat")?.();
      expect((await heartbeat).body).toBe("heartbeat");
    });

    test("when the first pipelined RPC times out, all RPCs on the stream fail, and each counts as possibly delivered", async () => {
      const { url, transport } = await held();
      const rpcs = [50, LONG_MS].map((ms) => transport.post(url, `${ms}`, ms, "control"));
      const failed = { reason: { failure: "timeout" } };
      expect(await Promise.allSettled(rpcs)).toMatchObject([failed, failed]);
      expect(transport.pipelines(url, "control")).toBe(false);
    });

    test("a pipelined RPC's timeout starts at the reply to the previous RPC", async () => {
      const { url, transport, answers, heard } = await held();
      vi.useFakeTimers({ toFake: ["setTimeout", "clearTimeout", "performance"] });
      const first = transport.post(url, "first", LONG_MS, "entries");
      const failed = vi.fn();
      transport.post(url, "second", 100, "entries").catch(failed);
      await heard(2);
      await vi.advanceTimersByTimeAsync(500);
      answers.get("first")?.();
      await first;
      await vi.advanceTimersByTimeAsync(99);
      expect(failed).not.toHaveBeenCalled();
      await vi.advanceTimersByTimeAsync(1);
      expect(failed.mock.calls).toMatchObject([[{ failure: "timeout" }]]);
    });
  });

  describe("wire format", () => {
    const ask = (...more: string[]) =>
      [
        "GET /raft HTTP/1.1",
        "host: n",
        "connection: upgrade",
        `upgrade: ${PEER_PROTOCOL}`,
        ...more,
        "",
        "",
      ].join("\r\n");

    async function open(exchange: Exchange = echo): Promise<RawClient> {
      const raw = new RawClient((await harness.node(exchange)).port);
      raw.send(ask());
      await raw.receive(/^HTTP\/1\.1 101 [\s\S]*\r\n\r\n$/);
      return raw;
    }

    test("a frame can arrive in several chunks, directly behind the upgrade request", async () => {
      const raw = new RawClient((await harness.node(echo)).port);
      const frame = encodeFrame(0, "body");
      raw.send(ask(), frame.subarray(0, 3));
      await raw.receive(/101/);
      for (const byte of frame.subarray(3)) raw.send(Uint8Array.of(byte));
      await raw.receive(/body$/);
    });

    test("a peer stream is closed if the caller pipelines more RPCs than the server's announced limit", async () => {
      const raw = await open(() => new Promise(() => undefined));
      await raw.receive(new RegExp(`raft-lite-pipeline: ${MAX_PIPELINED_RPCS}\r\n`));
      raw.send(...Array.from({ length: MAX_PIPELINED_RPCS + 1 }, () => encodeFrame(0, "call")));
      await raw.end();
      expect(harness.heard).toHaveLength(MAX_PIPELINED_RPCS);
    });

    test("the error for a bad frame is sent after the replies to earlier RPCs", async () => {
      const raw = await open();
      const bad = encodeFrame(0, "x");
      bad[bad.length - 1] = 0xff;
      raw.send(Buffer.concat([encodeFrame(0, "earlier"), bad]));
      expect(await raw.end()).toMatch(/earlier[\s\S]*bad-encoding/);
    });

    test("a peer stream rejects a text frame that is not UTF-8", async () => {
      const raw = await open();
      const frame = encodeFrame(0, "x");
      frame[frame.length - 1] = 0xff;
      raw.send(frame);
      expect(await raw.end()).toContain("bad-encoding");
      expect(harness.heard).toEqual([]);
    });

    test("the server closes a stream when the caller closes its side", async () => {
      const raw = await open();
      raw.socket.end();
      await raw.end();
    });

    test.each([
      ["another protocol", ask().replace(PEER_PROTOCOL, "h2c")],
      ["another method", ask().replace("GET", "POST")],
      ["another path", ask().replace("/raft", "/status")],
    ])("an upgrade request with %s is handled as plain HTTP", async (_what, request) => {
      const raw = new RawClient((await harness.node(echo)).port);
      raw.send(request.replace("host: n", "host: n\r\ncontent-length: 0"));
      expect(await raw.receive(/\r\n\r\n/)).not.toContain("101");
    });
  });

  test.each([
    ["an unsolicited reply", () => Buffer.concat([encodeFrame(200, "a"), encodeFrame(200, "b")])],
    ["a reply with an oversized length", () => Buffer.from([255, 255, 255, 255, 0, 200, 0])],
  ])('after %s, the RPC fails as "broken" or the stream is not reused', async (_what, reply) => {
    const url = await harness.tcp((socket) => {
      let asked = false;
      socket.on("data", () => {
        if (asked) socket.write(reply());
        else
          socket.write(
            `HTTP/1.1 101 Switching Protocols\r\nconnection: upgrade\r\nupgrade: ${PEER_PROTOCOL}\r\n\r\n`,
          );
        asked = true;
      });
    });
    const transport = harness.transport();
    await transport
      .post(url, "", LONG_MS)
      .catch((error: unknown) => expect(error).toMatchObject({ failure: "broken" }));
    await expect.poll(() => transport.carriesBytes(url), { timeout: LONG_MS }).toBe(false);
  });
});

test("a server without an upgrade handler serves an upgrade request as plain HTTP", async () => {
  const server = await listen({
    host: "127.0.0.1",
    port: 0,
    handler: createHandler(fakeNode(), EMPTY_STORE, { host: nodeHttpHost }),
  });
  const socket = connect(server.port, "127.0.0.1");
  socket.write("GET /health HTTP/1.1\r\nhost: n\r\nconnection: upgrade\r\nupgrade: h2c\r\n\r\n");
  const [reply] = (await once(socket, "data")) as [Buffer];
  expect(reply.toString()).toMatch(/^HTTP\/1\.1 200 /);
  socket.destroy();
  await server.close(0);
});

test("an RPC whose deadline passes while its stream opens sets no negative timer", async () => {
  const harness = new Harness();
  const { port } = await harness.node(async () => ({ status: 200, body: "{}" }));
  const timers = vi.spyOn(globalThis, "setTimeout");
  const rpc = harness.transport().post(`http://127.0.0.1:${port}`, "{}", LONG_MS);
  vi.spyOn(performance, "now").mockReturnValue(performance.now() + 2 * LONG_MS);
  await rpc;
  await harness.close();
  expect(timers.mock.calls.filter(([, ms]) => ms! < 0)).toEqual([]);
});

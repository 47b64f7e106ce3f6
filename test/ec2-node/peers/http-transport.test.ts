import type { IncomingMessage, Server, ServerResponse } from "node:http";
import { createServer } from "node:http";
import type { AddressInfo, Socket, Server as TcpServer } from "node:net";
import { createServer as createTcpServer } from "node:net";
import { text } from "node:stream/consumers";
import { afterEach, describe, expect, test } from "vitest";
import { HttpTransport } from "../../../ec2-node/peers/transport.ts";
import type { TransportHarness } from "./transport-conformance.ts";
import { testTransport } from "./transport-conformance.ts";

const LONG_MS = 20_000;

/** Creates the servers and transports of one test, and closes them afterwards. */
class Harness {
  readonly #ends: (() => Promise<void> | void)[] = [];

  transport(secret?: string): HttpTransport {
    const transport = new HttpTransport({ secret });
    this.#ends.push(() => transport.close());
    return transport;
  }

  async http(serve: (req: IncomingMessage, res: ServerResponse) => void): Promise<string> {
    const server = createServer(serve);
    this.#ends.push(() => server.closeAllConnections());
    return await this.#listen(server);
  }

  async tcp(serve: (socket: Socket) => void): Promise<string> {
    const open = new Set<Socket>();
    this.#ends.push(() => {
      for (const socket of open) socket.destroy();
    });
    return await this.#listen(
      createTcpServer((socket) => {
        open.add(socket);
        socket.on("error", () => undefined);
        serve(socket);
      }),
    );
  }

  /** A port that was free a moment ago. */
  async unusedAddress(): Promise<string> {
    const server = createTcpServer();
    const address = await this.#listen(server);
    await new Promise((resolve) => server.close(resolve));
    return address;
  }

  async close(): Promise<void> {
    for (const end of this.#ends.splice(0).reverse()) await end();
  }

  async #listen(server: Server | TcpServer): Promise<string> {
    await new Promise<void>((resolve) => server.listen(0, "127.0.0.1", resolve));
    this.#ends.unshift(() => void server.close());
    return `http://127.0.0.1:${(server.address() as AddressInfo).port}`;
  }
}

testTransport("HttpTransport", async (): Promise<TransportHarness> => {
  const harness = new Harness();
  return {
    transport: harness.transport(),
    peer: (answer) =>
      harness.http(async (req, res) => {
        const { status, body } = await answer(await text(req));
        res.writeHead(status).end(body);
      }),
    hangingUp: () => harness.tcp((socket) => void socket.once("data", () => socket.destroy())),
    unusedAddress: () => harness.unusedAddress(),
    close: () => harness.close(),
  };
});

describe("HttpTransport", () => {
  const harness = new Harness();
  afterEach(() => harness.close());

  test.each([
    ["", "/raft"],
    ["/", "/raft"],
    ["/A", "/A/raft"],
    ["/A/", "/A/raft"],
    ["/cluster/A", "/cluster/A/raft"],
  ])("an RPC to an address with the base path %j is posted to %s", async (base, path) => {
    const address = await harness.http((req, res) => res.end(`${req.method} ${req.url}`));
    expect((await harness.transport().post(address + base, "{}", LONG_MS)).body).toBe(`POST ${path}`);
  });

  test("HttpTransport sends the Authorization, Content-Type and Content-Length headers", async () => {
    const address = await harness.http((req, res) => res.end(JSON.stringify(req.headers)));
    const { body } = await harness.transport("s3cret").post(address, "\u00e4", LONG_MS);
    expect(JSON.parse(String(body))).toMatchObject({
      ...{ authorization: "Bearer s3cret", "content-type": "application/json", "content-length": "2" },
    });
  });

  test("HttpTransport sends no Authorization header without a secret", async () => {
    const address = await harness.http((req, res) => res.end(JSON.stringify(req.headers)));
    expect(
      JSON.parse(String((await harness.transport().post(address, "", LONG_MS)).body)),
    ).not.toHaveProperty("authorization");
  });

  test("HttpTransport's constructor rejects a secret that is not a valid header value", () => {
    expect(() => new HttpTransport({ secret: "a\nb" })).toThrow(/the secret/);
  });

  test("sequential RPCs reuse one connection", async () => {
    const ports = new Set<number | undefined>();
    const address = await harness.http((req, res) => {
      ports.add(req.socket.remotePort);
      res.end();
    });
    const transport = harness.transport();
    for (let i = 0; i < 5; i++) await transport.post(address, "{}", LONG_MS);
    expect(ports.size).toBe(1);
  });

  test("an RPC on a dead keep-alive connection fails and is not retried", async () => {
    let requests = 0;
    const address = await harness.tcp((socket) => {
      socket.on("data", () => {
        requests += 1;
        if (requests === 1) socket.write("HTTP/1.1 200 OK\r\ncontent-length: 0\r\n\r\n");
        else socket.destroy();
      });
    });
    const transport = harness.transport();
    await transport.post(address, "{}", LONG_MS);
    await expect(transport.post(address, "{}", LONG_MS)).rejects.toMatchObject({ failure: "broken" });
    expect(requests).toBe(2);
  });

  test("a redirect is returned as a reply and not followed", async () => {
    let called = 0;
    const other = await harness.http((_req, res) => {
      called++;
      res.end();
    });
    const address = await harness.http((_req, res) => res.writeHead(307, { location: other }).end());
    expect((await harness.transport().post(address, "{}", LONG_MS)).status).toBe(307);
    expect(called).toBe(0);
  });

  test.each([
    ["bytes that are not HTTP", "SSH-2.0-OpenSSH_9.2\r\n"],
    ["half a header", "HTTP/1.1 200 OK\r\ncontent-le"],
    ["half a body", "HTTP/1.1 200 OK\r\ncontent-length: 10\r\n\r\nhalf"],
    ["half a chunk", "HTTP/1.1 200 OK\r\ntransfer-encoding: chunked\r\n\r\n10\r\nhalf"],
  ])('an RPC fails as "broken" on this reply: %s', async (_what, reply) => {
    const address = await harness.tcp((socket) => void socket.once("data", () => socket.end(reply)));
    await expect(harness.transport().post(address, "{}", LONG_MS)).rejects.toMatchObject({
      ...{ name: "TransportError", failure: "broken" },
    });
  });

  test("the RPC timeout includes reading the reply's body", async () => {
    const address = await harness.http((_req, res) => {
      res.write("{");
    });
    await expect(harness.transport().post(address, "{}", 50)).rejects.toMatchObject({ failure: "timeout" });
  });

  test("an endless reply is aborted", { tags: "long" }, async () => {
    const piece = Buffer.alloc(1_048_576, 0x20);
    const address = await harness.http((_req, res) => {
      const more = (): void => {
        while (!res.destroyed && res.write(piece));
      };
      res.on("drain", more);
      more();
    });
    await expect(harness.transport().post(address, "{}", LONG_MS)).rejects.toMatchObject({
      ...{ failure: "broken", message: expect.stringContaining("larger than") },
    });
  });

  test("a reply of 16 MiB arrives", { tags: "long" }, async () => {
    const whole = "x".repeat(16 * 1_048_576);
    const address = await harness.http((_req, res) => res.end(whole));
    expect((await harness.transport().post(address, "{}", LONG_MS)).body).toHaveLength(whole.length);
  });

  test('an HTTPS RPC to a plain HTTP server fails as "broken"', async () => {
    const address = (await harness.http((_req, res) => res.end())).replace("http:", "https:");
    await expect(harness.transport().post(address, "{}", LONG_MS)).rejects.toMatchObject({
      failure: "broken",
    });
  });

  test("`close()` aborts RPCs in flight and rejects later RPCs", async () => {
    const asked = Promise.withResolvers<Socket>();
    const address = await harness.http((req) => asked.resolve(req.socket));
    const transport = harness.transport();
    const rpc = transport.post(address, "{}", LONG_MS);
    rpc.catch(() => undefined);
    const socket = await asked.promise;
    const closed = new Promise((resolve) => socket.once("close", resolve));
    transport.close();
    await expect(rpc).rejects.toMatchObject({ failure: "broken" });
    await expect(transport.post(address, "{}", LONG_MS)).rejects.toMatchObject({ failure: "broken" });
    await closed;
  });
});

import { execFile } from "node:child_process";
import { hash } from "node:crypto";
import { once } from "node:events";
import type { RequestListener } from "node:http";
import { createServer } from "node:http";
import { createServer as createTlsServer } from "node:https";
import type { AddressInfo, Server, Socket } from "node:net";
import { createServer as createTcpServer } from "node:net";
import { promisify } from "node:util";
import { expect, onTestFinished, test, vi } from "vitest";
import { createCa, issueCertificate } from "../../../cli/certs/issue.ts";
import { connectionPool, httpTransport } from "../../../ec2-node/client/http-transport.ts";
import { connect, createClient } from "../../../exports/client-node.ts";
import { Deadline } from "../../../shared/client/deadline.ts";
import { connectionOf } from "../../../shared/client/object/connect.ts";

const STORED = JSON.stringify({ ok: true, results: [{ ok: true, ModifyIndex: 7 }] });
const store: RequestListener = (_request, response) => response.end(STORED);

async function listen(server: Server, scheme = "http") {
  const sockets: Socket[] = [];
  server.on("upgrade", (_request, socket) =>
    socket.end("HTTP/1.1 404 Not Found\r\nconnection: close\r\n\r\n"),
  );
  server.on("connection", (socket) => sockets.push(socket)).listen(0, "127.0.0.1");
  await once(server, "listening");
  onTestFinished(() => {
    server.close();
    for (const socket of sockets) socket.destroy();
  });
  return { url: `${scheme}://127.0.0.1:${(server.address() as AddressInfo).port}`, sockets };
}

async function tlsServer(host: string) {
  const ca = await createCa();
  const handler = vi.fn(store);
  return { ca: ca.cert, handler, server: createTlsServer(await issueCertificate(ca, [host], 1), handler) };
}

function deadlineIn(ms: number): Deadline {
  const deadline = new Deadline(ms);
  onTestFinished(() => deadline.dispose());
  return deadline;
}

test("the client sends its path prefix, token and body, and reads a chunked response after 103 Early Hints", async () => {
  const seen: unknown[] = [];
  const { url } = await listen(
    createServer(async (request, response) => {
      const { ops } = JSON.parse(Buffer.concat(await request.toArray()).toString());
      seen.push(request.url?.split("?")[0], request.headers.authorization, ops);
      response.writeEarlyHints({ link: "</a>; rel=preload" });
      response.write(STORED.slice(0, 9), () => response.end(STORED.slice(9)));
    }),
  );
  const client = createClient({ nodes: [`${url}/A`], token: "secret" });
  expect(await client.put("ä", "€")).toEqual({ ok: true, modifyIndex: 7 });
  expect(seen).toEqual(["/A/v1/kv", "Bearer secret", [{ put: "ä", value: "€" }]]);
});

test("clients share their connections, and `get` creates no Request or AbortController", async () => {
  const { url, sockets } = await listen(
    createServer((_request, response) => response.writeHead(404, { "X-Consul-Index": 3 }).end()),
  );
  onTestFinished(() => void vi.unstubAllGlobals());
  for (const name of ["fetch", "Request", "AbortController"]) vi.stubGlobal(name, undefined);
  for (let call = 0; call < 10; call++)
    expect(await createClient({ nodes: [`${url}/A`, `${url}/B`] }).get("k", { stale: true })).toBeNull();
  vi.unstubAllGlobals();
  expect(sockets.length).toBeLessThanOrEqual(2);
});

test("the client closes an idle connection within 10 s, although the node would keep it", {
  tags: "long",
}, async () => {
  const { url } = await listen(createServer({ keepAliveTimeout: 120_000 }, store));
  const request = connectionPool(undefined)(url, "/", {}).end();
  const [[socket], [response]] = await Promise.all([once(request, "socket"), once(request, "response")]);
  await once(response.resume(), "close");
  const idleAt = performance.now();
  await once(socket, "close");
  expect(performance.now() - idleAt).toBeLessThan(10_000);
});

test("an idle connection keeps no process alive", { tags: "long", timeout: 30_000 }, async () => {
  const { url } = await listen(createServer({ keepAliveTimeout: 600_000 }, store));
  const program = `import { createClient } from "${new URL("../../../exports/client-node.ts", import.meta.url)}";
    console.log(String((await createClient({ nodes: ["${url}"] }).put("k", "v")).modifyIndex));`;
  const words = ["--input-type=module", "-e", program];
  expect((await promisify(execFile)(process.execPath, words, { timeout: 25_000 })).stdout).toBe("7\n");
});

test.each<[string, (socket: Socket) => void]>([
  ["closes the connection", (socket) => socket.destroy()],
  ["resets the connection", (socket) => socket.resetAndDestroy()],
  ["does not speak HTTP", (socket) => socket.end("hello\r\n\r\n")],
  ["sends half a body", (socket) => socket.end("HTTP/1.1 200 OK\r\ncontent-length: 9\r\n\r\nhalf")],
])(
  "the transport reports a request as lost, and does not retry it, if the server %s",
  async (_name, breakOff) => {
    for (const method of ["GET", "PUT", "POST"] as const) {
      const handler = vi.fn<RequestListener>(({ socket }) => breakOff(socket)).mockImplementationOnce(store);
      const { url, sockets } = await listen(createServer(handler));
      const transport = httpTransport(connectionPool(undefined));
      // The second request reuses the connection, and the third opens one.
      for (const type of ["reply", "lost", "lost"]) {
        expect(await transport(url, { method, target: "/" }, deadlineIn(20_000), vi.fn())).toMatchObject({
          type,
        });
        await new Promise((resolve) => setImmediate(resolve));
      }
      expect([handler.mock.calls.length, sockets.length]).toEqual([3, 2]);
    }
  },
);

test("the transport reports a request as unsent if the connection is refused", async () => {
  const server = createServer();
  const { url } = await listen(server);
  await once(server.close(), "close");
  const sent = httpTransport(connectionPool(undefined))(
    url,
    { method: "POST", target: "/" },
    deadlineIn(20_000),
    vi.fn(),
  );
  expect(await sent).toMatchObject({ type: "unsent", cause: { code: "ECONNREFUSED" } });
});

test("a request that timed out during the handshake is not sent afterwards", async () => {
  const { ca, server, handler } = await tlsServer("127.0.0.1");
  const gate = createTcpServer();
  const { url } = await listen(gate, "https");
  const connected = once(gate, "connection");
  const sent = httpTransport(connectionPool(ca))(
    url,
    { method: "POST", target: "/" },
    deadlineIn(20),
    vi.fn(),
  );
  expect(await sent).toMatchObject({ type: "unsent" });
  const [socket] = await connected;
  server.emit("connection", socket);
  await once(socket, "close");
  expect(handler).not.toHaveBeenCalled();
});

test("an abort closes the connection, and leaves a write's outcome unknown", async () => {
  const stop = new AbortController();
  const { url, sockets } = await listen(createServer(() => stop.abort()));
  const put = createClient({ nodes: [url] }).put("k", "v", { signal: stop.signal });
  await expect(put).rejects.toMatchObject({ code: "aborted", outcome: "unknown" });
  await expect.poll(() => sockets.at(-1)!.destroyed, { timeout: 10_000 }).toBe(true);
});

test("the ca option accepts a string or bytes, and does not affect other clients", {
  tags: "long",
}, async () => {
  const { ca, server, handler } = await tlsServer("127.0.0.1");
  const nodes = [(await listen(server, "https")).url];
  for (const given of [ca, Buffer.from(ca)])
    expect((await createClient({ nodes, ca: given }).put("k", "v")).ok).toBe(true);
  await expect(createClient({ nodes, timeoutMs: 200 }).put("k", "v")).rejects.toThrow();
  expect(handler).toHaveBeenCalledTimes(2);
});

test("a server with another authority's or another host's certificate gets no request", async () => {
  const { ca, server, handler } = await tlsServer("other.test");
  const { url } = await listen(server, "https");
  for (const trusted of [ca, (await createCa()).cert]) {
    const sent = httpTransport(connectionPool(trusted))(
      url,
      { method: "POST", target: "/" },
      deadlineIn(20_000),
      vi.fn(),
    );
    expect(await sent).toMatchObject({
      type: "unsent",
      cause: { message: expect.stringMatching(/certificate/) },
    });
  }
  expect(handler).not.toHaveBeenCalled();
});

test.each([
  [{ ca: "certs/ca.pem" }, "not its path"],
  [{ ca: 5 as never }, "does not contain a PEM certificate"],
  [{ ca: "", fetch }, "only one of the two"],
])("`createClient` rejects an unusable `ca` option: %j", (options, words) => {
  expect(() => createClient({ nodes: ["https://127.0.0.1"], ...options })).toThrow(
    expect.objectContaining({ code: "bad-ca", message: expect.stringContaining(words) }),
  );
});

test("a request that is given up during its handshake is not sent, and leaves its connection to the next one", async () => {
  const { ca, handler, server } = await tlsServer("127.0.0.1");
  const { url, sockets } = await listen(server, "https");
  const transport = httpTransport(connectionPool(ca));
  const [deadline, onConnecting] = [deadlineIn(20_000), vi.fn()];
  const first = transport(url, { method: "PUT", target: "/first", onConnecting }, deadline, vi.fn());
  deadline.expire();
  expect(await first).toMatchObject({ type: "unsent" });
  await expect.poll(() => onConnecting.mock.calls, { timeout: 20_000 }).toEqual([[true], [false]]);
  await transport(url, { method: "GET", target: "/second" }, deadlineIn(20_000), vi.fn());
  expect(handler.mock.calls.map(([request]) => request.url)).toEqual(["/second"]);
  expect(sockets).toHaveLength(1);
});

test("`connect` opens its WebSocket with `ca`, and only to a server that it trusts", {
  tags: "long",
}, async () => {
  const { ca, server } = await tlsServer("127.0.0.1");
  const { url } = await listen(server, "https");
  server.removeAllListeners("upgrade").on("upgrade", ({ headers }, socket) => {
    const accept = hash(
      "sha1",
      `${headers["sec-websocket-key"]}258EAFA5-E914-47DA-95CA-C5AB0DC85B11`,
      "base64",
    );
    const fields = `connection: upgrade\r\nupgrade: websocket\r\nsec-websocket-protocol: one\r\nsec-websocket-accept: ${accept}`;
    socket.write(`HTTP/1.1 101 Switching Protocols\r\n${fields}\r\n\r\n\x81\x02hi`, "latin1");
  });
  const firstEvent = (trusted: string) =>
    new Promise((resolve) => {
      const { openSocket } = connectionOf(connect({ nodes: [url], ca: trusted }));
      const socket = openSocket!(url.replace("http", "ws"), ["one", "two"]);
      for (const type of ["message", "error"] as const) socket.addEventListener(type, resolve);
    });
  expect(await firstEvent(ca)).toMatchObject({ type: "message", data: "hi" });
  expect(await firstEvent((await createCa()).cert)).toMatchObject({ type: "error" });
});

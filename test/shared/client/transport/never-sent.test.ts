import dns from "node:dns";
import { once } from "node:events";
import type { AddressInfo, Socket } from "node:net";
import { createServer } from "node:net";
import { describe, expect, test, vi } from "vitest";
import { networkReason, SendRecord } from "../../../../shared/client/transport/never-sent.ts";

/** Tests, with real sockets, which errors Node's fetch throws. The client uses them to decide whether to retry a write. */

const wasNeverSent = (error: unknown) => new SendRecord("http://node.test").provesUnsent(error);

const answer = "HTTP/1.1 200 OK\r\ncontent-length: 2\r\n\r\nok";

/** A server of bare sockets; `onRequest` gets each request that arrives, and how many have arrived. */
async function serve(onRequest: (socket: Socket, count: number, close: () => void) => void) {
  let requests = 0;
  let connections = 0;
  const server = createServer((socket) => {
    connections++;
    socket.on("error", () => undefined);
    socket.on("data", (data) => {
      if (!data.includes("HTTP/1.1\r\n")) return;
      onRequest(socket, ++requests, () => server.close());
    });
  });
  server.listen(0, "127.0.0.1");
  await once(server, "listening");
  const { port } = server.address() as AddressInfo;
  return { url: `http://127.0.0.1:${port}/`, server, counts: () => ({ requests, connections }) };
}

async function errorOf(url: string, init: RequestInit = { method: "POST", body: "5" }): Promise<unknown> {
  try {
    await fetch(new Request(url, init));
  } catch (error) {
    return error;
  }
  throw new Error("it was answered");
}

test("a request to a port without a server counts as never sent", async () => {
  const { url, server } = await serve(() => undefined);
  server.close();
  await once(server, "close");
  const error = await errorOf(url);
  expect(wasNeverSent(error)).toBe(true);
  expect(networkReason(error)).toBe("connection refused");
});

test("a request to an unknown host counts as never sent", async () => {
  const unknown = Object.assign(new Error("getaddrinfo ENOTFOUND"), {
    code: "ENOTFOUND",
    syscall: "getaddrinfo",
  });
  const lookup = (_name: string, _options: object, done: (error: Error) => void) => done(unknown);
  vi.spyOn(dns, "lookup").mockImplementationOnce(lookup as never);
  const error = await errorOf("http://no-such-host.invalid/");
  expect(dns.lookup).toHaveBeenCalledOnce();
  expect(wasNeverSent(error)).toBe(true);
  expect(networkReason(error)).toBe("no such host");
});

const breaks: readonly [string, (socket: Socket) => void][] = [
  ["closes the connection", (socket) => socket.destroy()],
  ["resets the connection", (socket) => socket.resetAndDestroy()],
  ["sends a response that is not HTTP", (socket) => socket.end("hello\r\n\r\n")],
  ["sends half a response", (socket) => socket.end("HTTP/1.1 200 OK\r\n")],
];
const requests: readonly [string, RequestInit][] = [
  ["POST with text", { method: "POST", body: "5" }],
  ["PUT with bytes", { method: "PUT", body: Uint8Array.of(5) }],
  ["DELETE", { method: "DELETE" }],
  ["GET", {}],
];

describe.each(breaks)("a node that receives the request and %s", (_name, breakOff) => {
  test.each(requests)(
    "%s: a request whose connection breaks is sent once and counts as possibly executed",
    async (_name, init) => {
      for (const reused of [false, true]) {
        const { url, server, counts } = await serve((socket, count, close) => {
          if (reused && count === 1) {
            socket.write(answer);
            return;
          }
          // Stop listening, like a killed process, so that a second connection is refused.
          close();
          breakOff(socket);
        });
        if (reused) {
          await (await fetch(url)).text();
          await new Promise((resolve) => setImmediate(resolve));
        }
        const error = await errorOf(url, init);
        expect(wasNeverSent(error)).toBe(false);
        expect(networkReason(error)).not.toBe("");
        expect(counts()).toEqual({ requests: reused ? 2 : 1, connections: 1 });
        server.close();
      }
    },
  );
});

describe("classifying fetch errors by their fields", () => {
  const fetchFailed = (cause: unknown) => new TypeError("fetch failed", { cause });
  const system = (code: string, syscall?: string) => Object.assign(new Error(code), { code, syscall });

  test.each([
    [
      "one address after the other was refused",
      fetchFailed(
        Object.assign(
          new AggregateError([system("ECONNREFUSED", "connect"), system("EHOSTUNREACH", "connect")]),
          { code: "ECONNREFUSED" },
        ),
      ),
      true,
    ],
    [
      "one of the addresses broke later",
      fetchFailed(new AggregateError([system("ECONNREFUSED", "connect"), system("ECONNRESET", "read")])),
      false,
    ],
    ["an empty list of attempts", fetchFailed(new AggregateError([])), false],
    ["the connection took too long", fetchFailed(system("UND_ERR_CONNECT_TIMEOUT")), true],
    ["the answer took too long", fetchFailed(system("UND_ERR_HEADERS_TIMEOUT")), false],
    ["the write failed", fetchFailed(system("EPIPE", "write")), false],
    ["an error code without a syscall", fetchFailed(system("ECONNREFUSED")), false],
    ["a browser's error", new TypeError("Failed to fetch"), false],
    ["a Worker's error", Object.assign(new Error("Network connection lost."), { retryable: true }), false],
    ["no error at all", "failed", false],
    ["null", null, false],
  ])(
    "the fields of a fetch error show whether the request was sent: %s (case %#)",
    (_name, error, expected) => {
      expect(wasNeverSent(error)).toBe(expected);
      expect(networkReason(error)).not.toBe("");
    },
  );
});

test.each([
  ["Bun", Object.assign(new TypeError("Unable to connect"), { code: "ECONNREFUSED", syscall: "connect" })],
  [
    "Deno",
    new TypeError("fetch failed", {
      cause: new Error("error sending request: client error (Connect): refused"),
    }),
  ],
])(
  'on %s, a request that gets "connection refused" counts as possibly sent if it may have reused a connection',
  (runtime, error) => {
    const request = () => new SendRecord(`http://${runtime}.test/v1/kv`);
    expect(request().provesUnsent(error)).toBe(true);
    expect(request().provesUnsent(new TypeError("client error (SendRequest): connection closed"))).toBe(
      false,
    );
    request().recordResponse();
    expect([request(), request()].map((record) => record.provesUnsent(error))).toEqual([false, false]);
    expect(request().provesUnsent(error)).toBe(true);
  },
);

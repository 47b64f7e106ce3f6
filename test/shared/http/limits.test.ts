import { afterEach, describe, expect, test } from "vitest";
import { nodeHttpHost } from "../../../ec2-node/http/http-host.ts";
import type { HttpServer } from "../../../ec2-node/http/server.ts";
import { listen } from "../../../ec2-node/http/server.ts";
import { createHandler } from "../../../shared/http/handler.ts";
import { overloadedError } from "../../../shared/replica/refusals.ts";
import { RawClient } from "../../ec2-node/http/raw-client.ts";
import type { Face } from "./support.ts";
import { EMPTY_STORE, FACES, fakeNode } from "./support.ts";

const CLIENT_LIMIT = 1_048_576;
const RAFT_LIMIT = 16 * 1_048_576;

/** Returns a valid command body, padded to exactly `size` bytes. */
function paddedCommand(size: number): Uint8Array<ArrayBuffer> {
  const [head, tail] = ['{"cmd":"SET x=5"', "}"];
  return Uint8Array.from(Buffer.from(head + " ".repeat(size - head.length - tail.length) + tail));
}

test("a full node reads the large retry of an applied call whose key a group's member has attached", async () => {
  const call = { id: "applied", until: Date.now() + 60_000 };
  const node = fakeNode({ refusalOfBytes: (_bytes, given) => (given === call ? null : overloadedError(1)) });
  const handler = createHandler(node, EMPTY_STORE);
  const init = { method: "POST", body: paddedCommand(200_000), headers: { "content-length": "200000" } };
  const statusWith = async (more: object): Promise<number> =>
    (await handler(Object.assign(new Request("http://node.test/command", init), more))).status;
  expect([await statusWith({}), await statusWith({ call })]).toEqual([429, 200]);
});

/** Wraps `bytes` in a stream, so that they are sent in chunks without Content-Length. */
function inChunks(bytes: Uint8Array<ArrayBuffer>): ReadableStream<Uint8Array> {
  let at = 0;
  return new ReadableStream({
    pull(controller) {
      if (at >= bytes.length) return controller.close();
      controller.enqueue(bytes.subarray(at, at + 65_536));
      at += 65_536;
    },
  });
}

describe.each(FACES)("the size of a body over %s", (_name, open) => {
  let face: Face | undefined;
  afterEach(async () => {
    await face?.close();
    face = undefined;
  });

  describe.each([
    ["announced", (bytes: Uint8Array<ArrayBuffer>) => bytes],
    ["in chunks", inChunks],
  ] as const)("%s", (_how, body) => {
    test.each(["/command", "/client", "/client_command"])(
      "POST %s accepts a body of exactly the size limit",
      async (path) => {
        const node = fakeNode();
        face = await open(node);
        expect((await face.call("POST", path, body(paddedCommand(CLIENT_LIMIT)))).status).toBe(200);
        expect(node.asked).toHaveLength(1);
      },
    );

    test.each(["/command", "/client", "/client_command"])(
      "POST %s rejects a body one byte over the size limit",
      async (path) => {
        const node = fakeNode();
        face = await open(node);
        const reply = await face.call("POST", path, body(paddedCommand(CLIENT_LIMIT + 1)));
        expect(reply.status).toBe(413);
        expect(JSON.parse(reply.text)).toMatchObject({
          ok: false,
          code: "body-too-large",
          limitBytes: CLIENT_LIMIT,
        });
        expect(node.asked).toEqual([]);
      },
    );

    test.each(["/raft", "/appendEntries"])(
      "the peer route POST %s accepts bodies of up to 16 times the client limit",
      { tags: "long" },
      async (path) => {
        const node = fakeNode();
        face = await open(node);
        expect((await face.call("POST", path, body(new Uint8Array(RAFT_LIMIT).fill(0x20)))).status).toBe(200);
        expect((await face.call("POST", path, body(new Uint8Array(RAFT_LIMIT + 1).fill(0x20)))).status).toBe(
          413,
        );
        expect(node.asked).toHaveLength(1);
      },
    );
  });
});

test("the fetch handler cancels a streamed body as soon as it exceeds the limit", async () => {
  let pulled = 0;
  let cancelled = false;
  const endless = new ReadableStream({
    pull(controller) {
      pulled += 65_536;
      controller.enqueue(new Uint8Array(65_536).fill(0x20));
    },
    cancel: () => {
      cancelled = true;
    },
  });
  const init = { method: "POST", body: endless, duplex: "half" } as RequestInit;
  const reply = await createHandler(fakeNode(), EMPTY_STORE)(new Request("http://node.test/command", init));
  expect(reply.status).toBe(413);
  expect(cancelled).toBe(true);
  expect(pulled).toBeLessThan(CLIENT_LIMIT + 4 * 65_536);
});

describe("on the wire", () => {
  let server: HttpServer | undefined;
  let client: RawClient | undefined;
  const node = fakeNode();

  afterEach(async () => {
    client?.socket.destroy();
    await server?.close(0);
    node.asked.length = 0;
  });

  async function dial(): Promise<RawClient> {
    const handler = createHandler(node, EMPTY_STORE, { host: nodeHttpHost });
    server = await listen({ host: "127.0.0.1", port: 0, handler, hasFastPath: true });
    client = new RawClient(server.port);
    return client;
  }

  const head = (...headers: string[]): string =>
    ["POST /command HTTP/1.1", "host: x", ...headers, "", ""].join("\r\n");

  test("a Content-Length of 10 GiB gets 413 before any of the body is sent", async () => {
    const raw = await dial();
    raw.send(head("content-length: 10737418240"));
    expect(await raw.receive(/body-too-large/)).toMatch(/^HTTP\/1\.1 413 /);
  });

  test("an oversized chunked body gets 413 while it is still being sent", async () => {
    const raw = await dial();
    const chunk = Buffer.alloc(65_536, 0x20);
    raw.send(head("transfer-encoding: chunked"));
    for (let sent = 0; sent <= CLIENT_LIMIT; sent += chunk.length) raw.send("10000\r\n", chunk, "\r\n");
    expect(await raw.receive(/body-too-large/)).toMatch(/^HTTP\/1\.1 413 /);
    expect(node.asked).toEqual([]);
  });

  test("a connection stays usable after a 413, once the client has sent the whole oversized body", async () => {
    const raw = await dial();
    raw.send(head(`content-length: ${3_000_000}`));
    await raw.receive(/body-too-large/);
    raw.send(new Uint8Array(3_000_000));
    const body = '{"cmd":"SET x=5"}';
    raw.send(head(`content-length: ${body.length}`), body);
    expect(await raw.receive(/"result":"OK"/)).toContain("HTTP/1.1 200 ");
  });

  test("a client with connection: close still receives the 413 for its oversized body", async () => {
    const raw = await dial();
    raw.send(head(`content-length: ${8_000_000}`, "connection: close"));
    for (let i = 0; i < 8; i++) raw.send(new Uint8Array(1_000_000));
    expect(await raw.end()).toMatch(/^HTTP\/1\.1 413 .*body-too-large.*\}$/s);
  });

  test("after a 413, the server disconnects a client that never finishes its body", {
    tags: "long",
  }, async () => {
    const raw = await dial();
    raw.send(head(`content-length: ${8_000_000}`));
    await raw.receive(/body-too-large/);
    await raw.end();
  });

  test("an oversized request with expect: 100-continue gets 413 instead of 100 Continue", async () => {
    const raw = await dial();
    raw.send(head(`content-length: ${CLIENT_LIMIT + 1}`, "expect: 100-continue"));
    expect(await raw.receive(/body-too-large/)).toMatch(/^HTTP\/1\.1 413 /);
  });

  test("a valid request with expect: 100-continue gets 100 Continue", async () => {
    const raw = await dial();
    const body = '{"cmd":"SET x=5"}';
    raw.send(head(`content-length: ${body.length}`, "expect: 100-continue"));
    await raw.receive(/^HTTP\/1\.1 100 Continue\r\n\r\n$/);
    raw.send(body);
    expect(await raw.receive(/"result":"OK"/)).toContain("HTTP/1.1 200 ");
  });

  test("a request with a truncated body is not executed, and the node keeps serving", async () => {
    const raw = await dial();
    raw.send(head("content-length: 100"), '{"cmd":"SET x=5"}');
    raw.socket.end();
    await raw.end();
    const next = await fetch(`${server!.url}/command`, { method: "POST", body: '{"cmd":"SET x=6"}' });
    expect(next.status).toBe(200);
    expect(node.asked).toMatchObject([{ cmd: "SET x=6" }]);
  });
});

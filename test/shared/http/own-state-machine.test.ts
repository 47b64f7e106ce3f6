import { afterEach, describe, expect, test } from "vitest";
import { RaftLiteError } from "../../../shared/errors.ts";
import type { HandlerOptions } from "../../../shared/http/handler-options.ts";
import type { NodeApi } from "../../../shared/node/api.ts";
import type { Face } from "./support.ts";
import { FACES, fakeNode } from "./support.ts";

/** Tests a node with a custom state machine and custom routes. */
describe.each(FACES)("another state machine over %s", (_name, open) => {
  let face: Face | undefined;
  afterEach(async () => {
    await face?.close();
    face = undefined;
  });

  async function serve(options: HandlerOptions, node: NodeApi = fakeNode()): Promise<Face> {
    face = await open(node, null, options);
    return face;
  }
  const acceptText = (text: string) => new TextEncoder().encode(text.trim().toUpperCase());
  const answering = (result: unknown) =>
    fakeNode({ execute: async () => ({ index: 7, ordinal: 3, term: 2, leader: "B", result }) });

  test("a node with a custom state machine has no key-value routes", async () => {
    const { call } = await serve({});
    for (const [method, path] of [
      ["GET", "/v1/kv/x"],
      ["PUT", "/v1/kv/x"],
      ["POST", "/v1/kv"],
      ["POST", "/command"],
    ] as const) {
      const { status, text } = await call(method, path, method === "GET" ? null : "{}");
      expect({ path, status }).toEqual({ path, status: 404 });
      expect(text).toContain("GET /status");
      expect(text).not.toContain("/v1/kv");
    }
    expect((await call("GET", "/status")).status).toBe(200);
    expect((await call("GET", "/health")).status).toBe(200);
  });

  describe("POST /command", () => {
    test.each(["/command", "/client", "/client_command"])(
      "POST %s commits a text command to a custom state machine",
      async (path) => {
        const node = fakeNode();
        const { call } = await serve({ acceptText }, node);
        const { status, text } = await call("POST", `${path}?timeout=2s`, '{"cmd":" push a "}');
        expect({ status, body: JSON.parse(text) }).toEqual({
          status: 200,
          body: { ok: true, index: 0, term: 3, leader: "A", result: "OK" },
        });
        expect(node.asked).toEqual([
          { what: "execute", schema: 1, cmd: "PUSH A", options: { timeoutMs: 2000, forward: true } },
        ]);
      },
    );

    test("POST /command returns a null result if the state machine returns undefined", async () => {
      const { call } = await serve({ acceptText }, answering(undefined));
      const { text } = await call("POST", "/command", '{"cmd":"x"}');
      expect(JSON.parse(text)).toEqual({ ok: true, index: 3, term: 2, leader: "B", result: null });
    });

    test("POST /command converts Map, Set, bigint, Date and byte results to JSON", async () => {
      const typed = [new Map([["a", new Set([2n])]]), new Date(0), Uint8Array.of(1, 2), Buffer.of(1)];
      const { call } = await serve({ acceptText }, answering(typed));
      const { text } = await call("POST", "/command", '{"cmd":"x"}');
      const buffer = { type: "Buffer", data: [1] };
      expect(JSON.parse(text).result).toEqual([[["a", ["2"]]], "1970-01-01T00:00:00.000Z", "AQI=", buffer]);
    });

    test("POST /command returns a state machine's rejection with its status and code", async () => {
      const refused = { refused: "queue-full", message: "two are enough", status: 409 };
      const { call } = await serve({ acceptText }, answering(refused));
      const { status, text } = await call("POST", "/command", '{"cmd":"x"}');
      expect(status).toBe(409);
      expect(JSON.parse(text)).toMatchObject({ ok: false, code: "queue-full", outcome: "none" });
    });

    test("POST /command appends nothing if acceptText rejects the command", async () => {
      const node = fakeNode();
      const { call } = await serve(
        {
          acceptText: () => {
            throw new RaftLiteError("unknown-command", "no command is called that", { status: 400 });
          },
        },
        node,
      );
      const { status, text } = await call("POST", "/command", '{"cmd":"x"}');
      expect({ status, code: JSON.parse(text).code }).toEqual({ status: 400, code: "unknown-command" });
      for (const body of ["", "{", '{"cmd":5}', "{}", '{"cmd":"a","command":"b"}']) {
        expect((await call("POST", "/command", body)).status).toBe(400);
      }
      expect(node.asked).toEqual([]);
    });
  });

  describe("custom routes", () => {
    const own = async (request: Request) => {
      const { pathname } = new URL(request.url);
      if (pathname === "/echo") return new Response(await request.text(), { status: 201 });
      if (pathname === "/refuse") throw new RaftLiteError("too-early", "come back later", { status: 425 });
      if (pathname === "/break") throw new TypeError("a fault of the program");
      return undefined;
    };

    test("custom routes handle requests that match no built-in route", async () => {
      const { call } = await serve({ fetch: own });
      const { status, text } = await call("POST", "/echo?x", "hello");
      expect({ status, text }).toEqual({ status: 201, text: "hello" });
    });

    test("built-in routes take precedence over custom routes", async () => {
      const asked: string[] = [];
      const { call } = await serve({
        fetch: ({ method, url }) => {
          asked.push(`${method} ${new URL(url).pathname}`);
          return new Response("mine");
        },
      });
      expect((await call("GET", "/status")).text).not.toBe("mine");
      expect((await call("POST", "/raft", "{}")).text).not.toBe("mine");
      expect((await call("DELETE", "/status")).text).toBe("mine");
      expect((await call("GET", "/raft/x")).text).toBe("mine");
      expect(asked).toEqual(["DELETE /status", "GET /raft/x"]);
    });

    test("a request that custom routes decline gets the node's usual 404 or 405", async () => {
      const { call } = await serve({ fetch: own });
      expect((await call("GET", "/nothing")).status).toBe(404);
      expect((await call("DELETE", "/status")).status).toBe(405);
    });

    test("errors in custom routes are reported like errors in built-in routes", async () => {
      const errors: unknown[] = [];
      const { call } = await serve({ fetch: own, onError: (error) => errors.push(error) });
      const refused = await call("GET", "/refuse");
      expect([refused.status, JSON.parse(refused.text).code]).toEqual([425, "too-early"]);
      const broken = await call("GET", "/break");
      expect([broken.status, JSON.parse(broken.text).code]).toEqual([500, "internal"]);
      expect(broken.text).not.toContain("a fault of the program");
      expect(errors).toEqual([expect.objectContaining({ message: "a fault of the program" })]);
    });

    test("custom routes require the client token if one is configured", async () => {
      const { call } = await serve({ fetch: own, token: "t0ken", secret: "s3cret" });
      expect((await call("POST", "/echo", "x")).status).toBe(401);
      expect((await call("POST", "/echo", "x", { authorization: "Bearer t0ken" })).text).toBe("x");
      expect((await call("POST", "/echo", "x", { authorization: "Bearer s3cret" })).text).toBe("x");
    });
  });
});

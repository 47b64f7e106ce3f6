import { afterEach, describe, expect, test } from "vitest";
import { createHandler } from "../../../../shared/http/handler.ts";
import type { Face } from "../support.ts";
import { EMPTY_STORE, FACES, fakeNode } from "../support.ts";

const SECRET = "cluster-secret-0123456789";
const TOKEN = "clients-token-9876543210";

const CLIENT = [
  "GET /status",
  "POST /command",
  "POST /client",
  "POST /client_command",
  "GET /v1/status/leader",
];
const RAFT = [
  "POST /raft",
  "POST /requestVote",
  "POST /append_entries",
  "POST /timeoutNow",
  "POST /installSnapshot",
];
const OPEN = ["GET /health", "GET /metrics"];

/** The kinds of routes that accept a credential. */
type Permissions = readonly ("client" | "raft")[];

/** Each row: description, handler options, credential sent, and the kinds of routes that accept it. */
const MATRIX: readonly (readonly [
  string,
  { secret?: string; token?: string },
  string | null,
  Permissions,
])[] = [
  ["none configured, none sent", {}, null, ["client", "raft"]],
  ["none configured, one sent", {}, `Bearer ${SECRET}`, ["client", "raft"]],
  ["secret set, none sent", { secret: SECRET }, null, ["client"]],
  ["secret set and sent", { secret: SECRET }, `Bearer ${SECRET}`, ["client", "raft"]],
  ["secret set, a wrong one sent", { secret: SECRET }, `Bearer ${SECRET}x`, ["client"]],
  ["token set, none sent", { token: TOKEN }, null, ["raft"]],
  ["token set and sent", { token: TOKEN }, `Bearer ${TOKEN}`, ["client", "raft"]],
  ["token set, a wrong one sent", { token: TOKEN }, "Bearer x", ["raft"]],
  ["both set, none sent", { secret: SECRET, token: TOKEN }, null, []],
  ["both set, token sent", { secret: SECRET, token: TOKEN }, `Bearer ${TOKEN}`, ["client"]],
  ["both set, secret sent", { secret: SECRET, token: TOKEN }, `Bearer ${SECRET}`, ["client", "raft"]],
  ["both set, any case and spaces", { secret: SECRET, token: TOKEN }, `bEARER   ${TOKEN}`, ["client"]],
  ["both set, a prefix of the secret", { secret: SECRET, token: TOKEN }, `Bearer ${SECRET.slice(0, -1)}`, []],
  ["both set, the secret twice over", { secret: SECRET, token: TOKEN }, `Bearer ${SECRET}${SECRET}`, []],
  ["both set, the secret and a word", { secret: SECRET, token: TOKEN }, `Bearer ${SECRET} x`, []],
  ["both set, another scheme", { secret: SECRET, token: TOKEN }, `Basic ${btoa(`a:${SECRET}`)}`, []],
  ["both set, no scheme", { secret: SECRET, token: TOKEN }, SECRET, []],
  ["both set, an empty credential", { secret: SECRET, token: TOKEN }, "Bearer ", []],
];

describe.each(FACES)("credentials over %s", (_name, open) => {
  let face: Face | undefined;
  afterEach(async () => {
    await face?.close();
    face = undefined;
  });

  test.each(MATRIX)(
    "a credential opens only the routes that it should: %s",
    async (_what, options, credential, permissions) => {
      const node = fakeNode();
      face = await open(node, undefined, options);
      const headers: Record<string, string> = credential === null ? {} : { authorization: credential };
      for (const [kind, routes] of [
        ["client", CLIENT],
        ["raft", RAFT],
        ["open", OPEN],
      ] as const) {
        for (const route of routes) {
          const [method = "", path = ""] = route.split(" ");
          const before = node.asked.length;
          const reply = await face.call(
            method,
            path,
            method === "POST" ? '{"cmd":"SET x=5"}' : null,
            headers,
          );
          if (kind === "open" || permissions.includes(kind)) {
            expect([route, reply.status]).not.toEqual([route, 401]);
            continue;
          }
          expect([route, reply.status]).toEqual([route, 401]);
          expect(reply.headers.get("www-authenticate")).toBe('Bearer realm="raft-lite"');
          expect(JSON.parse(reply.text)).toMatchObject({ ok: false, code: "unauthorized", status: 401 });
          expect(reply.text).not.toContain(SECRET);
          expect(reply.text).not.toContain(TOKEN);
          expect(node.asked).toHaveLength(before);
        }
      }
    },
  );

  test.each([
    ["GET", "/v1/kv/x?stale", { "x-consul-token": TOKEN }, 404],
    ["GET", `/v1/kv/x?stale&token=${TOKEN}`, {}, 404],
    ["GET", "/v1/kv/x?stale", { "x-consul-token": "another" }, 401],
    ["GET", "/v1/kv/x?stale&token=another", {}, 401],
    ["POST", `/raft?token=${SECRET}`, {}, 401],
  ] as const)(
    "a token in the format of Consul clients gets the expected status: %s %s %o",
    async (method, path, headers, status) => {
      face = await open(fakeNode(), undefined, { token: TOKEN, secret: SECRET });
      const body = method === "POST" ? "{}" : null;
      expect((await face.call(method, path, body, headers)).status).toBe(status);
    },
  );

  test("a missing token gets 401 before the body and parameters are validated", async () => {
    face = await open(fakeNode(), undefined, { token: TOKEN });
    for (const body of ["not json", "", new Uint8Array(2_000_000), new Uint8Array([0xff])]) {
      expect((await face.call("POST", "/command?timeout=never", body)).status).toBe(401);
    }
  });

  test("if a client token is configured but no peer secret, the peer routes need no credential", async () => {
    const node = fakeNode();
    face = await open(node, undefined, { token: TOKEN });
    expect((await face.call("POST", "/raft", "{}")).status).toBe(200);
    expect(node.asked).toEqual([{ what: "exchange", body: "{}" }]);
  });

  test("an unknown route gets 404 and a wrong method gets 405, even without a credential", async () => {
    face = await open(fakeNode(), undefined, { token: TOKEN, secret: SECRET });
    expect((await face.call("GET", "/nope")).status).toBe(404);
    expect((await face.call("GET", "/raft")).status).toBe(405);
  });
});

describe("a body that must not be read", () => {
  test.each(["/command", "/raft"])(
    "POST %s without a credential gets 401, and its body is not read",
    async (path) => {
      const handler = createHandler(fakeNode(), EMPTY_STORE, { secret: SECRET, token: TOKEN });
      const request = new Request(`http://node.test${path}`, { method: "POST", body: "{}" });
      expect((await handler(request)).status).toBe(401);
      expect(request.bodyUsed).toBe(false);
    },
  );
});

test.each([
  ["empty", ""],
  ["a line break", "abc\nd"],
  ["a space", "a b"],
  ["characters that are invalid in a header", "pässword"],
])("a credential with %s is refused at the start, not at the first request", (_what, value) => {
  expect(() => createHandler(fakeNode(), EMPTY_STORE, { secret: value })).toThrow(/the secret/);
  expect(() => createHandler(fakeNode(), EMPTY_STORE, { token: value })).toThrow(/the token/);
});

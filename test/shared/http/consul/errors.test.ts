import { beforeAll, describe, expect, test } from "vitest";
import { Caller, UNKNOWN_SESSION } from "./support.ts";

const DECODE = "Request decode failed";
const set = (fields: object) => [{ KV: { Verb: "set", Key: "a", ...fields } }];

const BAD: [path: string, status: number, code: string, begins: string, bodies: (string | object)[]][] = [
  ["session/create", 400, "bad-json", DECODE, ["{", "TTL=10s"]],
  [
    "session/create",
    400,
    "bad-field",
    DECODE,
    [[], "5", { Name: 5 }, { Name: "n".repeat(257) }, { Name: "\ud800" }, { TTL: {} }, { Checks: "a" }],
  ],
  ["session/create", 400, "bad-field", DECODE, [-1, "-1s", "soon", true].map((LockDelay) => ({ LockDelay }))],
  [
    "session/create",
    500,
    "bad-ttl",
    "Invalid Session TTL",
    ["9.9s", "86401s", "-10s", "soon", 15, 1e99].map((TTL) => ({ TTL })),
  ],
  ["session/create", 500, "bad-behavior", "Invalid Behavior", [{ Behavior: "keep" }]],
  ["session/create", 500, "no-checks", "Missing check", [{ Checks: ["web"] }, { ServiceChecks: [{}] }]],
  ["session/create", 500, "unknown-member", "Missing node", [{ Node: "Z" }]],
  ["session/create?dc=dc2", 500, "unknown-datacenter", "No path to datacenter", [""]],
  ["session/destroy/", 400, "bad-path", "Missing session", [""]],
  ["session/renew/%ff", 400, "bad-path", "invalid percent-encoding in the path", [""]],
  ["session/renew/no-uuid", 404, "session-not-found", "Session id", [""]],
  [`kv/a?acquire=${UNKNOWN_SESSION}`, 500, "invalid-session", "invalid session", [""]],
  ["kv/a?acquire=%22%00", 500, "invalid-session", "invalid session", [""]],
  ["kv/a?release", 500, "invalid-session", "missing session", [""]],
  ["kv/a?acquire=x&cas=0", 400, "bad-parameter", "Conflicting flags", [""]],
  ["kv/a?acquire=x&release=x", 400, "bad-parameter", "Conflicting flags", [""]],
  [
    `kv/a?acquire=x&flags=${2n ** 64n}`,
    400,
    "bad-parameter",
    `invalid value "${2n ** 64n}" for parameter flags`,
    [""],
  ],
  ["kv/?acquire=x", 400, "missing-key", "missing key", [""]],
  ["txn", 400, "bad-json", DECODE, ["", "[", "null", {}]],
  ["txn", 400, "bad-field", DECODE, [[null], [{ KV: [] }], [{ Service: {} }]]],
  [
    "txn",
    400,
    "bad-field",
    DECODE,
    [{ Key: 1 }, { Value: "!" }, { Flags: -1 }, { Flags: 2 ** 64 }, { Index: 1.5 }, { Session: 1 }].map(set),
  ],
  ["txn", 400, "unknown-verb", "unknown KV verb", [set({ Verb: "put" }), [{ KV: {} }]]],
  ["txn", 400, "bad-key", "operation 0", [set({ Key: "" })]],
  ["txn", 413, "key-too-large", "operation 0", [set({ Key: "k".repeat(513) })]],
  ["txn", 413, "transaction-too-large", "Transaction contains too many", [Array(129).fill(set({})[0])]],
  ["txn", 413, "body-too-large", "Request body too large", [" ".repeat(2 ** 20 + 1)]],
];

describe("bad input", () => {
  let api: Caller;
  beforeAll(async () => {
    api = await Caller.open("A");
  });

  test.for(BAD)(
    "bad input to %s gets %i %s as plain text, and changes nothing",
    async ([path, status, code, begins, bodies]) => {
      for (const body of bodies) {
        expect(await api.put(path, body), JSON.stringify(body).slice(0, 80)).toMatchObject({
          status,
          text: expect.stringMatching(`^${begins}`),
          headers: { "content-type": "text/plain; charset=utf-8", "raft-code": code, "raft-outcome": "none" },
        });
      }
      for (const list of ["kv/?keys", "session/list"]) expect((await api.get(list)).body).toEqual([]);
    },
  );

  test.for<[string, object | string, string]>([
    ["kv/a?acquire=me", "", "/v1/session/create"],
    ["kv/a?acquire", "", "/v1/session/create"],
    ["session/create", { TTL: 30 }, '"30s"'],
    ["txn", [{ verb: "set", key: "a" }], '{"KV":{"Verb":"set"'],
  ])("the refusal of %s names the right form", async ([path, body, form]) => {
    expect((await api.put(path, body)).text).toContain(form);
  });

  test.for<[string, object | string]>([
    [`kv/a?acquire=${UNKNOWN_SESSION}`, ""],
    ["session/create", { TTL: 30 }],
  ])("the refusal of %s is short enough for the npm client to report", async ([path, body]) => {
    expect((await api.put(path, body)).text.length).toBeLessThan(80);
  });

  test("errors of ordinary key requests stay problem+json, and unsupported Consul routes say that they are unsupported", async () => {
    expect((await api.put("kv/a?cas=x")).body).toMatchObject({ code: "bad-parameter" });
    expect((await api.get("session/list?index=x")).status).toBe(400);
    expect((await api.get("session/create")).status).toBe(405);
    for (const path of ["agent/service/register", "agent/check/register", "catalog/register"])
      expect(await api.put(path)).toMatchObject({
        status: 404,
        text: expect.stringContaining("not services"),
      });
  });
});

test("sessions and transactions need the token, in any of its three forms", async () => {
  const api = await Caller.open("A");
  api.options = { token: "t" };
  for (const path of ["session/create", "session/destroy/x", "session/renew/x", "txn", "kv/a?acquire=x"])
    expect((await api.put(path)).status, path).toBe(401);
  for (const path of ["session/info/x", "session/list", "session/node/A", "agent/self"])
    expect((await api.get(path)).status, path).toBe(401);
  expect((await api.put("session/create?token=t")).status).toBe(200);
  for (const headers of [{ "x-consul-token": "t" }, { authorization: "Bearer t" }]) {
    api.headers = headers;
    expect((await api.put("session/create")).status).toBe(200);
  }
});

test('every 413 response contains "too large", which Terraform needs in order to split its state', async () => {
  const api = await Caller.open("A");
  const large = "x".repeat(2 ** 20 + 1);
  const refused = { status: 413, text: expect.stringContaining("too large") };
  for (const path of ["txn", "session/create", "kv/a", "kv/a?cas=0", "kv/a?acquire=x"])
    expect(await api.put(path, large), path).toMatchObject(refused);
  const long = "k".repeat(513);
  for (const path of [`kv/${long}`, `kv/${long}?acquire=x`])
    expect(await api.put(path), path).toMatchObject(refused);
  expect(await api.txn({ Verb: "set", Key: long })).toMatchObject(refused);

  await api.put("kv/a", large.slice(1));
  expect(await api.txn(...Array(5).fill({ Verb: "get", Key: "a" }))).toMatchObject(refused);

  api.headers = { "content-length": String(large.length) };
  const { text } = await api.put("txn", large);
  expect(text).toBe("Request body(1048577 bytes) too large, max size: 1048576 bytes");
});

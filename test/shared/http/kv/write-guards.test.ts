import { describe, expect, test } from "vitest";
import { Caller, UNKNOWN_SESSION } from "../consul/support.ts";
import { FACES } from "../support.ts";
import { Kv, SoloNode } from "./support.ts";

const put = { put: "a", value: "new" };
const SET = "SET a=new";

describe.each(FACES)("write conditions over %s", (_name, open) => {
  async function send(method: string, path: string, content?: string | object) {
    const { face, solo } = await Kv.open(open, new SoloNode());
    const body = typeof content === "object" ? JSON.stringify(content) : content;
    const reply = await face.call(method, path, body);
    return { ...reply, log: solo.log };
  }

  test.each<[string, string, (string | object)?]>([
    ...[
      "CAS=0",
      "Cas=",
      "index=3",
      "ModifyIndex=3",
      "cas=0&CAS=1",
      "Acquire=s",
      "RELEASE=s",
      "session=s",
    ].map((query): [string, string, string] => ["PUT", `/v1/kv/a?${query}`, "new"]),
    ["DELETE", "/v1/kv/a?CAS=1"],
    ["DELETE", "/v1/kv/a?Index=1&recurse"],
    ["DELETE", "/v1/kv/a?release=s"],
    ["POST", "/v1/kv?cas=0", { ops: [put] }],
    ["POST", "/v1/kv?atomic", { ops: [put] }],
    ["POST", "/v1/kv", { Atomic: true, ops: [put] }],
    ["POST", "/v1/kv", { atomic: false, ATOMIC: true, ops: [put] }],
    ["POST", "/v1/kv", { cas: 0, ops: [put] }],
    ...[
      { CAS: 0 },
      { Index: 0 },
      { modify_index: 2 },
      { cas: 0, Cas: 1 },
      { Session: "s" },
      { atomic: true },
    ].map((guard): [string, string, object] => ["POST", "/v1/kv", { ops: [put, { ...put, ...guard }] }]),
    ["POST", "/v1/kv", { ops: [{ delete: "a", CAS: 1 }] }],
    ["POST", "/command?cas=0", { cmd: SET }],
    ["POST", "/command", { cmd: SET, CAS: 0 }],
  ])("%s %s %j is rejected, because its condition would be ignored", async (method, path, content) => {
    const { status, text, log } = await send(method, path, content);
    expect([status, log]).toEqual([400, []]);
    expect(text).toMatch(/unknown (parameter|field) .*(cas|CAS x)/);
  });

  test.each<[string, string, string | object]>([
    ["POST", "/command?timeout=5s&token=t&pretty", { command: SET }],
    ["POST", "/command?index=3", { cmd: "GET a", cas: 0 }],
  ])("%s %s %j is accepted, because no condition would be ignored", async (method, path, content) => {
    expect((await send(method, path, content)).status).toBe(200);
  });

  test.each(["/v1/kv", "/command"])(
    "broken JSON at %s is refused with its position in the whole body",
    async (path) => {
      const { status, text } = await send("POST", path, ' {"ops":[{"put":"a"},\n{"put":x}]}');
      const body = JSON.parse(text);
      expect([status, body]).toMatchObject([400, { code: "bad-json", position: 29 }]);
      expect(body.detail).toContain('unexpected "x" at position 29 (line 2, column 8)');
    },
  );
});

test("transactions and sessions reject conditions that they would ignore", async () => {
  const api = await Caller.open("A");
  const set = { Verb: "set", Key: "a" };
  const steps = [
    { ...set, cas: 0 },
    { ...set, Verb: "cas", cas: 7 },
    { ...set, Verb: "cas", ModifyIndex: 7 },
    { ...set, Verb: "cas", Index: 7, index: 0 },
    { Verb: "cas", verb: "set", Key: "a" },
    { ...set, Index: 7 },
    { ...set, Verb: "delete", Index: 7 },
    { ...set, acquire: UNKNOWN_SESSION },
  ];
  const requests: [string, object][] = [
    ...steps.map((KV): [string, object] => ["txn", [{ KV }]]),
    ["txn", [{ KV: set, Index: 7 }]],
    ["txn?cas=0", [{ KV: set }]],
    [`kv/a?acquire=${UNKNOWN_SESSION}&CAS=0`, {}],
    ["session/create", { TTL: "10s", ttl: "" }],
    ["session/create", { ttlMs: 10_000 }],
    ["session/create", { lock_delay: "60s" }],
    ["session/create?cas=0", {}],
    [`session/destroy/${UNKNOWN_SESSION}?cas=7`, {}],
  ];
  for (const [path, body] of requests)
    expect((await api.put(path, body)).status, path + JSON.stringify(body)).toBe(400);
  expect(await api.row("a")).toBeUndefined();
  expect((await api.get("session/list")).body).toEqual([]);
  // Zero and empty fields are accepted, because Go clients send them.
  expect((await api.txn({ ...set, Index: 0, Session: "", Namespace: "" })).status).toBe(200);
});

test("the transaction, session and peer routes report the position of a JSON syntax error", async () => {
  const api = await Caller.open("A");
  for (const path of ["txn", "session/create"])
    expect((await api.put(path, "[{},]")).text).toContain("at position 4");
  for (const path of ["raft", "requestVote", "appendEntries"])
    expect((await api.call("POST", `../${path}`, "[{},]")).text).toContain("at position 4");
});

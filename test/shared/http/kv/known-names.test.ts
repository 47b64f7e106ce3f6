import { describe, expect, test } from "vitest";
import { Caller } from "../consul/support.ts";
import { FACES } from "../support.ts";
import { Kv, SoloNode } from "./support.ts";

const put = { put: "a", value: "new" };
const WRITES = [
  ["PUT", "/v1/kv/a", "new"],
  ["DELETE", "/v1/kv/a", undefined],
  ["POST", "/v1/kv", { ops: [put] }],
  ["POST", "/command", { cmd: "SET a=new" }],
] as const;
const KEY_ROUTES = [...WRITES, ["GET", "/v1/kv/a", undefined]] as const;

describe.each(FACES)("names in requests for keys over %s", (_name, open) => {
  async function send(method: string, path: string, content?: string | object, headers = {}) {
    const { face, solo } = await Kv.open(open, new SoloNode());
    const body = typeof content === "object" ? JSON.stringify(content) : content;
    return { ...(await face.call(method, path, body, headers)), log: solo.log };
  }

  async function expectRefused(problem: object, ...request: Parameters<typeof send>): Promise<void> {
    const { text, log } = await send(...request);
    expect([JSON.parse(text), log], JSON.stringify(request)).toMatchObject([problem, []]);
  }

  const naming = (code: string, form: string) => ({
    status: 400,
    code,
    detail: expect.stringContaining(form),
  });

  test.each(WRITES)("%s refuses unknown parameters and conditional headers", async (method, path, body) => {
    // The fast path of Node's server parses `raw` and `log`, and leaves the other names to node:http.
    for (const query of ["ttl=5m", "dry-run", "prevExist=false", "raw", "timeout=5s&log=1"])
      await expectRefused(naming("bad-parameter", "?expire-in"), method, `${path}?${query}`, body);
    for (const headers of [{ "if-match": '"1"' }, { "If-None-Match": "*" }])
      await expectRefused(
        naming("bad-header", path === "/command" ? "CAS" : "cas"),
        method,
        path,
        body,
        headers,
      );
  });

  test.each(WRITES)("%s accepts what Consul's clients add to every request", async (method, path, body) => {
    const query =
      "dc=dc1&ns=default&partition=default&token=t&wait=15000ms&index=3&relay-factor=1&stale=1&consistent=1&near=a";
    const headers = { "x-consul-namespace": "default", "x-consul-partition": "" };
    expect(await send(method, `${path}?${query}`, body, headers)).toMatchObject({ status: 200 });
  });

  test("a batch refuses unknown fields, and an expiry that it would ignore", async () => {
    const refused = (problem: object, body: object) => expectRefused(problem, "POST", "/v1/kv", body);
    await refused(naming("bad-field", '"atomic"'), { ops: [put], dryRun: true });
    for (const more of [{ ttl: 5 }, { nx: true }, { ModifyIndex: 0, cas: 0 }, { expireInMs: null }])
      await refused(
        { ...naming("bad-field", "putExpiring"), operation: 1 },
        { ops: [put, { ...put, ...more }] },
      );
    for (const operation of [put, { delete: "a" }])
      await refused(naming("bad-expiry", "putExpiring"), { ops: [{ ...operation, expiresAt: 4e12 }] });
  });

  test.each(["/command", "/client", "/client_command"])(
    "%s refuses unknown fields and an expiry",
    async (path) => {
      await expectRefused(naming("bad-field", '"ttl"'), "POST", path, { cmd: "SET a=1", ttl: 60 });
      await expectRefused(
        naming("bad-field", "__proto__"),
        "POST",
        path,
        '{"cmd":"SET a=1","__proto__":{"cmd":1}}',
      );
      await expectRefused(naming("bad-expiry", "/v1/kv"), "POST", `${path}?expire-in=5m`, { cmd: "SET a=1" });
    },
  );

  test("a delete refuses a field in its body, and accepts a body without one", async () => {
    for (const body of ['{"cas":5}', ' {"ns":null,"cas":0}', "cas=5"])
      await expectRefused(
        naming("bad-field", '"cas": a delete accepts ?cas=INDEX'),
        "DELETE",
        "/v1/kv/a",
        body,
      );
    for (const body of ["{}", "null", '{"ns":null}', "text"])
      expect(await send("DELETE", "/v1/kv/a", body), body).toMatchObject({ status: 200 });
  });

  test("a value in the query is directed to the body", async () => {
    await expectRefused(naming("bad-parameter", "request body"), "PUT", "/v1/kv/a?value=1");
  });

  test("an operation of another form gets an example", async () => {
    const body = { ops: [{ op: "set", key: "a", value: "1" }] };
    await expectRefused(naming("bad-field", '{"put":"x","value":"5"}'), "POST", "/v1/kv", body);
  });

  test.each(["app/", "app/?prefix", "app/*", "app/*?keys"])("the 404 of %s names ?recurse", async (path) => {
    expect(await send("GET", `/v1/kv/${path}`)).toMatchObject({
      status: 404,
      text: expect.stringContaining("?recurse"),
    });
  });

  test("a list refuses ?limit, and other reads ignore unknown names", async () => {
    for (const form of ["recurse", "keys", "recurse&page-size=5"])
      await expectRefused(naming("bad-parameter", "page-size"), "GET", `/v1/kv/a?${form}&limit=1`);
    const headers = { "if-none-match": "*", "idempotency-key": "any" };
    for (const query of ["limit=1", "recurse&ttl=5"])
      expect((await send("GET", `/v1/kv/a?${query}`, undefined, headers)).text).toContain("key-not-found");
  });

  test.each(KEY_ROUTES)(
    "%s refuses another datacenter, namespace or partition",
    async (method, path, body) => {
      const datacenter = {
        status: 500,
        code: "unknown-datacenter",
        ...(method !== "GET" && { outcome: "none" }),
      };
      for (const query of ["dc=staging", "datacenter=staging", "dc=dc1&dc=staging"])
        await expectRefused(datacenter, method, `${path}?${query}`, body);
      await expectRefused(datacenter, method, path, body, { "x-consul-datacenter": "staging" });
      for (const name of ["ns", "namespace", "partition"])
        await expectRefused(naming("bad-parameter", "default"), method, `${path}?${name}=b`, body);
      for (const name of ["x-consul-namespace", "x-consul-partition"])
        await expectRefused(naming("bad-header", "default"), method, path, body, { [name]: "b" });
    },
  );

  test("the 404 of ?raw has no body", async () => {
    const { status, text, headers } = await send("GET", "/v1/kv/a?raw");
    expect([status, text, headers.get("raft-code")]).toEqual([404, "", "key-not-found"]);
    expect(headers.get("x-consul-index")).toMatch(/^\d+$/);
  });
});

const set = { Verb: "set", Key: "a", Value: "NQ==" };

test("transactions, sessions and member changes refuse unknown names, and change nothing", async () => {
  const api = await Caller.open("AB");
  const session = await api.session();
  const { lastIndex } = api.world.leader.raft;
  const requests: [name: string, method: string, path: string, body?: object][] = [
    ["dry-run", "PUT", "txn?dry-run", [{ KV: { Verb: "delete-tree", Key: "" } }]],
    ["expire-in", "PUT", "txn?expire-in=5m", [{ KV: set }]],
    ["ExpiresAt", "PUT", "txn", [{ KV: { ...set, ExpiresAt: 4e12 } }]],
    ["CreateIndex", "PUT", "txn", [{ KV: { ...set, CreateIndex: 0 } }]],
    ["Node", "PUT", "txn", [{ KV: set, Node: { Verb: "delete" } }]],
    ["ttl", "PUT", "session/create?ttl=15s"],
    ["Behaviour", "PUT", "session/create", { Behaviour: "delete" }],
    ["ID", "PUT", "session/create", { ID: session }],
    ["Namespace", "PUT", "session/create", { Namespace: "b" }],
    ["ttl", "PUT", `session/renew/${session}?ttl=1h`],
    ["dry-run", "PUT", `session/destroy/${session}?dry-run`],
    ["dry-run", "DELETE", "members/B?dry-run"],
    ["to", "POST", "operator/raft/transfer-leader?to=B"],
    ["TTL", "PUT", `session/renew/${session}`, { TTL: "1h" }],
    ["DryRun", "PUT", `session/destroy/${session}`, { DryRun: true }],
    ["dryRun", "DELETE", "members/B", { dryRun: true }],
    ["member", "POST", "operator/raft/transfer-leader", { member: "B" }],
  ];
  for (const [name, ...request] of requests)
    expect(await api.call(...request), request[1]).toMatchObject({
      status: 400,
      text: expect.stringContaining(name),
    });
  expect(api.world.leader.raft.lastIndex).toBe(lastIndex);
});

test("transactions and sessions accept what Consul's clients send", async () => {
  const api = await Caller.open("A");
  const common = "dc=dc1&ns=default&partition=default&token=t&relay-factor=1&wait=5s";
  const bodies = [
    // Go, then python-consul and Patroni, then a client that serializes its response type.
    {
      Name: "a",
      Node: "A",
      LockDelay: "1ms",
      Behavior: "delete",
      TTL: "15s",
      NodeChecks: [],
      ServiceChecks: [],
    },
    { name: "a", node: "A", checks: [], lockdelay: "0.001s", behavior: "delete", ttl: "15s" },
    { ID: "", CreateIndex: 0, ModifyIndex: 0, Checks: null, Namespace: "", Partition: "default" },
  ];
  for (const body of bodies) {
    const created = await api.put(`session/create?${common}`, body);
    expect(created.status, created.text).toBe(200);
    for (const action of ["renew", "destroy"])
      expect(
        (await api.put(`session/${action}/${(created.body as { ID: string }).ID}?${common}`)).status,
      ).toBe(200);
  }
  const ofGo = { KV: { ...set, Flags: 0, Index: 0, Session: "" }, Node: null, Service: null, Check: null };
  const query = `${common}&consistent=&hash=h&local-only=true&connect=true&merge-central-config=&global=`;
  expect((await api.put(`txn?${query}`, [ofGo, { kv: { verb: "set", key: "b" } }])).status).toBe(200);
  const row = (await api.row("a"))!;
  expect((await api.txn({ ...row, Verb: "cas", Index: row.ModifyIndex })).status).toBe(200);
  expect((await api.put("txn?any", [{ KV: { Verb: "get", Key: "a" } }])).status).toBe(200);
});

test("transactions and locks refuse another namespace or partition", async () => {
  const api = await Caller.open("A");
  const session = await api.session();
  const replies = [
    await api.put("txn?ns=b", [{ KV: set }]),
    await api.txn({ ...set, Namespace: "b" }),
    await api.txn({ Verb: "get", Key: "a", partition: "b" }),
    await api.put(`kv/a?acquire=${session}&partition=b`),
  ];
  expect(replies).toMatchObject(
    replies.map(() => ({ status: 400, text: expect.stringContaining("default") })),
  );
  expect(await api.row("a")).toBeUndefined();
  expect((await api.txn({ ...set, Namespace: "default", Partition: "" })).status).toBe(200);
});

test.each([
  [0, 0],
  [0.5, 0.5],
  [15, 15],
  [61, 60],
  [999, 60],
  [1000, 1],
])("the numeric LockDelay %d is %d s", async (LockDelay, seconds) => {
  const api = await Caller.open("A");
  const { body } = await api.get(`session/info/${await api.session({ LockDelay })}`);
  expect(body).toMatchObject([{ LockDelay: seconds * 1e9 }]);
});

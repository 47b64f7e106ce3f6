import { describe, expect, test } from "vitest";
import { Caller } from "../consul/support.ts";
import { FACES } from "../support.ts";
import { Kv, SoloNode } from "./support.ts";

const put = { put: "a", value: "new" };
const WRITES = [
  ["PUT", "/v1/kv/a", "new"],
  ["DELETE", "/v1/kv/a", undefined],
  ["POST", "/v1/kv", { ops: [put] }],
] as const;
const KEY_ROUTES = [...WRITES, ["GET", "/v1/kv/a", undefined]] as const;

describe.each(FACES)("names in requests to /v1/kv over %s", (_name, open) => {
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
      await expectRefused(naming("bad-header", "cas"), method, path, body, headers);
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

test("transactions and locks refuse another namespace or partition", async () => {
  const api = await Caller.open("A");
  const set = { Verb: "set", Key: "a" };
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

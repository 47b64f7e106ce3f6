import { describe, expect, test, vi } from "vitest";
import { createCaller } from "../../../../shared/client/caller.ts";
import type { Operation } from "../../../../shared/client/calls/writes.ts";
import type { ClientOptions } from "../../../../shared/client/client.ts";
import { Client, createClient } from "../../../../shared/client/client.ts";
import { ClientError } from "../../../../shared/client/errors.ts";
import { withToken } from "../../../../shared/client/object/token.ts";
import { RaftLiteError } from "../../../../shared/errors.ts";
import {
  A,
  absent,
  failure,
  found,
  json,
  row,
  scripted,
  settle,
  status,
  success,
  useVirtualTimeInEachTest,
  written,
} from "../support.ts";

/** Tests the client's input validation and the format of its requests. */

useVirtualTimeInEachTest();

function refusalOf(options: unknown): unknown {
  try {
    createClient(options as ClientOptions);
  } catch (error) {
    return error;
  }
  throw new Error("it was accepted");
}

describe("a client", () => {
  test.each([
    [{ nodes: [] }, "bad-nodes"],
    [{}, "bad-nodes"],
    [{ nodes: "http://a.test" }, "bad-nodes"],
    [{ nodes: [7] }, "bad-nodes"],
    [{ nodes: ["127.0.0.1:8000"] }, "bad-nodes"],
    [{ nodes: ["localhost:8000"] }, "bad-nodes"],
    [{ nodes: ["http://"] }, "bad-nodes"],
    [{ nodes: ["ftp://a.test"] }, "bad-nodes"],
    [{ nodes: ["http://me:secret@a.test"] }, "bad-nodes"],
    [{ nodes: ["http://a.test?x"] }, "bad-nodes"],
    [{ nodes: ["http://a.test/#x"] }, "bad-nodes"],
    [{ nodes: [A, ""] }, "bad-nodes"],
    [{ nodes: [A], token: "" }, "bad-token"],
    [{ nodes: [A], token: "two words" }, "bad-token"],
    [{ nodes: [A], token: "line\nbreak" }, "bad-token"],
    [{ nodes: [A], timeoutMs: 0 }, "bad-timeout"],
    [{ nodes: [A], timeoutMs: -1 }, "bad-timeout"],
    [{ nodes: [A], timeoutMs: Number.NaN }, "bad-timeout"],
    [{ nodes: [A], timeoutMs: Number.POSITIVE_INFINITY }, "bad-timeout"],
    [{ nodes: [A], timeoutMs: 2 ** 31 }, "bad-timeout"],
    [{ nodes: [A], timeoutMs: "5s" }, "bad-timeout"],
    [{ nodes: [A], fetch: "fetch" }, "bad-fetch"],
  ])("the client options %j are rejected with %s", (options, code) => {
    const error = refusalOf(options);
    expect(error).toBeInstanceOf(ClientError);
    expect(error).toMatchObject({ code, status: 400, outcome: "none", attempts: [] });
  });

  test("the error message for a node URL with a password does not reveal the password", () => {
    expect(String(refusalOf({ nodes: ["http://me:hunter2@a.test"] }))).not.toContain("hunter2");
  });

  test.each([
    ["http://a.test", "http://a.test/v1/kv/x"],
    ["http://a.test/", "http://a.test/v1/kv/x"],
    ["http://a.test:8787/A", "http://a.test:8787/A/v1/kv/x"],
    ["https://a.test/raft/A//", "https://a.test/raft/A/v1/kv/x"],
    ["http://[::1]:8000", "http://[::1]:8000/v1/kv/x"],
  ])("a client with the node URL %s builds the correct request URL", async (node, expected) => {
    const urls: string[] = [];
    const fetch = async (request: Request): Promise<Response> => {
      urls.push(request.url.replace(/\?.*/, ""));
      return absent(1);
    };
    await success(new Client({ nodes: [node, node], fetch }).get("x"));
    expect(urls).toEqual([expected]);
  });

  test("the client looks up the global fetch at the time of each request", async () => {
    const client = new Client({ nodes: [A] });
    vi.stubGlobal("fetch", async () => absent(1));
    try {
      expect(await success(client.get("x"))).toBeNull();
    } finally {
      vi.unstubAllGlobals();
    }
  });
});

describe("a call", () => {
  const half = "\ud800";
  const long = "k".repeat(513);
  const any = (value: unknown) => value as never;

  const refusals: readonly [string, (client: Client) => Promise<unknown>, string, number][] = [
    ["get of an empty key", (client) => client.get(""), "bad-key", 400],
    ["get of undefined", (client) => client.get(any(undefined)), "bad-key", 400],
    ["get of a number", (client) => client.get(any(5)), "bad-key", 400],
    ["get of a key with a lone surrogate", (client) => client.get(half), "bad-key", 400],
    ["get of a long key", (client) => client.get(long), "key-too-large", 413],
    [
      "get of a key of 257 characters but 514 bytes",
      (client) => client.get("ä".repeat(257)),
      "key-too-large",
      413,
    ],
    ["get of .", (client) => client.get("."), "bad-key", 400],
    ["get of ..", (client) => client.get(".."), "bad-key", 400],
    ["list of a prefix with a lone surrogate", (client) => client.list(half), "bad-key", 400],
    ["list of null", (client) => client.list(any(null)), "bad-key", 400],
    [
      "keys with a lone surrogate as separator",
      (client) => client.keys("", { separator: half }),
      "bad-key",
      400,
    ],
    ["put of an empty key", (client) => client.put("", "5"), "bad-key", 400],
    ["put of ..", (client) => client.put("..", "5"), "bad-key", 400],
    ["put of a value with a lone surrogate", (client) => client.put("x", half), "bad-value", 400],
    ["put of a number", (client) => client.put("x", any(5)), "bad-value", 400],
    ["put of an ArrayBuffer", (client) => client.put("x", any(new ArrayBuffer(4))), "bad-value", 400],
    ["put of undefined", (client) => client.put("x", any(undefined)), "bad-value", 400],
    ["put with cas -1", (client) => client.put("x", "5", { cas: -1 }), "bad-cas", 400],
    ["put with cas 1.5", (client) => client.put("x", "5", { cas: 1.5 }), "bad-cas", 400],
    ["put with cas null", (client) => client.put("x", "5", { cas: any(null) }), "bad-cas", 400],
    ["put with flags 2^53", (client) => client.put("x", "5", { flags: 2 ** 53 }), "bad-flags", 400],
    ["put of a large text", (client) => client.put("x", "v".repeat(1_048_577)), "body-too-large", 413],
    ["put of many bytes", (client) => client.put("x", new Uint8Array(1_048_577)), "body-too-large", 413],
    ["delete with cas NaN", (client) => client.delete("x", { cas: Number.NaN }), "bad-cas", 400],
    ["delete of an empty key", (client) => client.delete(""), "bad-key", 400],
    ["deleteAll of a long prefix", (client) => client.deleteAll(long), "key-too-large", 413],
    ["an empty batch", (client) => client.batch([]), "bad-batch", 400],
    ["a batch that is not an array", (client) => client.batch(any("x")), "bad-batch", 400],
    ["a batch of null", (client) => client.batch([any(null)]), "bad-batch", 400],
    ["an operation without put or delete", (client) => client.batch([any({ key: "x" })]), "bad-batch", 400],
    [
      "an operation with both put and delete",
      (client) => client.batch([any({ put: "x", value: "5", delete: "x" })]),
      "bad-batch",
      400,
    ],
    [
      "a batch of 4097 operations",
      (client) => client.batch(Array<Operation>(4097).fill({ delete: "x" })),
      "bad-batch",
      400,
    ],
    ["cas and recurse", (client) => client.batch([{ delete: "x", cas: 1, recurse: true }]), "bad-cas", 400],
    ["a command that is not a string", (client) => client.command(any(5)), "bad-command", 400],
    ["a large command", (client) => client.command(`SET x=${"v".repeat(1_048_576)}`), "body-too-large", 413],
    ["status of a foreign node", (client) => client.status({ node: "http://z.test" }), "bad-nodes", 400],
    ["status with log -1", (client) => client.status({ log: -1 }), "bad-log", 400],
    ["a timeout of 0", (client) => client.get("x", { timeoutMs: 0 }), "bad-timeout", 400],
    ["a watch of an empty key", async (client) => await client.watch("").next(), "bad-key", 400],
    ["a watch of undefined", async (client) => await client.watch(any(undefined)).next(), "bad-key", 400],
    ["a watch from -1", async (client) => await client.watch("x", { from: -1 }).next(), "bad-from", 400],
    [
      "a watch with waitMs above ten minutes",
      async (client) => await client.watch("x", { waitMs: 600_001 }).next(),
      "bad-timeout",
      400,
    ],
  ];
  test.each(refusals)(
    "the client rejects an invalid call without sending a request: %s",
    async (_name, call, code, status) => {
      const { client, network } = scripted(() => absent(1));
      const error = await failure((async () => await call(client))());
      expect(error).toBeInstanceOf(ClientError);
      expect(error).toMatchObject({ code, status, outcome: "none", attempts: [] });
      expect(network.seen).toEqual([]);
    },
  );

  test("the client accepts keys of 512 bytes and bodies of up to 1 MiB", async () => {
    const { client, network } = scripted(() => written(9));
    const key = "k".repeat(512);
    const frame = JSON.stringify({ atomic: false, ops: [{ put: key, value: "" }] }).length;
    await success(client.put(key, "v".repeat(1_048_576 - frame)));
    expect(network.calls[0]!.body.length).toBe(1_048_576);
    const batch = client.batch([{ put: key, value: "v".repeat(1_048_577 - frame) }]);
    expect(await failure(batch)).toMatchObject({ status: 413 });
  });
});

describe("request format", () => {
  async function sent(call: (client: Client) => Promise<unknown>) {
    const { client, network } = scripted(({ path }) => (path === "/v1/kv" ? written(9) : absent(9)));
    await settle(call(client));
    const [{ method, path, query, body, headers }] = network.calls as [(typeof network.calls)[0]];
    query.delete("timeout");
    return { method, path, query: query.toString(), body, type: headers.get("content-type") };
  }

  test.each([
    ["x", "/v1/kv/x"],
    ["a/b", "/v1/kv/a%2Fb"],
    ["a//b/", "/v1/kv/a%2F%2Fb%2F"],
    ["../up", "/v1/kv/..%2Fup"],
    ["a/./b", "/v1/kv/a%2F.%2Fb"],
    [" ?#%&+ä\u0000", "/v1/kv/%20%3F%23%25%26%2B%C3%A4%00"],
    ["😀", "/v1/kv/%F0%9F%98%80"],
    ["...", "/v1/kv/..."],
  ])("the key %j is one segment of the path: %s", async (key, path) => {
    const query = key === "x" || key === "a/b" ? "" : String(new URLSearchParams({ "sent-key": key }));
    expect(await sent((client) => client.get(key))).toMatchObject({ method: "GET", path, query });
  });

  test("each kind of read sends the expected path and query", async () => {
    expect(await sent((client) => client.list("p/"))).toMatchObject({
      path: "/v1/kv/p%2F",
      query: "recurse=&sent-key=p%2F",
    });
    expect(await sent((client) => client.list(""))).toMatchObject({ path: "/v1/kv/", query: "recurse=" });
    expect(await sent((client) => client.keys("p", { separator: "/", stale: true }))).toMatchObject({
      path: "/v1/kv/p",
      query: "keys=&separator=%2F&stale=",
    });
    expect(await sent((client) => client.get("x", { stale: true }))).toMatchObject({ query: "stale=" });
  });

  test("each kind of write posts the expected JSON body to /v1/kv", async () => {
    const body = async (call: (client: Client) => Promise<unknown>) => {
      const { method, path, type, body } = await sent(call);
      expect({ method, path, type }).toEqual({ method: "POST", path: "/v1/kv", type: "application/json" });
      return JSON.parse(body);
    };
    expect(await body((client) => client.put("x", "5"))).toEqual({
      atomic: false,
      ops: [{ put: "x", value: "5" }],
    });
    expect(await body((client) => client.put("x", Uint8Array.of(0, 255), { cas: 0, flags: 7 }))).toEqual({
      atomic: false,
      ops: [{ put: "x", base64: "AP8=", cas: 0, flags: 7 }],
    });
    expect(await body((client) => client.delete("x", { cas: 4 }))).toEqual({
      atomic: false,
      ops: [{ delete: "x", cas: 4, recurse: false }],
    });
    expect(await body((client) => client.deleteAll("", { all: true }))).toEqual({
      atomic: false,
      ops: [{ delete: "", recurse: true }],
    });
    expect(await body((client) => client.batch([{ put: "x", value: "" }], { atomic: true }))).toEqual({
      atomic: true,
      ops: [{ put: "x", value: "" }],
    });
  });

  test("the client bypasses caches and follows no redirect, so the token goes only to the configured nodes", async () => {
    const seen: Request[] = [];
    const fetch = async (request: Request): Promise<Response> => {
      seen.push(request);
      return absent(1);
    };
    await success(new Client({ nodes: [A], fetch }).get("x"));
    expect(seen[0]).toMatchObject({ cache: "no-store", redirect: "manual" });
  });
});

describe("response parsing", () => {
  test("`get` returns an entry whose value can be read as bytes, text or JSON", async () => {
    const one = { ...row("x", '{"a":[1]}', 12), Flags: 7, CreateIndex: 3 };
    const { client } = scripted(() => found(20, one));
    const entry = (await success(client.get("x")))!;
    expect(entry).toMatchObject({ key: "x", flags: 7, createIndex: 3, modifyIndex: 12 });
    expect(entry.text()).toBe('{"a":[1]}');
    expect(entry.json<{ a: number[] }>().a).toEqual([1]);
    expect(entry.value).toEqual(new TextEncoder().encode('{"a":[1]}'));
  });

  test("`text()` throws for invalid UTF-8, and `json()` throws for invalid JSON", async () => {
    const rows = [
      { ...row("b", "", 2), Value: "gA==" },
      row("t", "\ufefftext", 3),
      { ...row("e", "", 4), Value: null },
    ];
    const { client } = scripted(() => found(20, ...rows));
    const [bytes, text, empty] = await success(client.list(""));
    expect(bytes!.value).toEqual(Uint8Array.of(0x80));
    expect(() => bytes!.text()).toThrow(RaftLiteError);
    expect(() => bytes!.text()).toThrow('the value of "b" is not UTF-8');
    expect(() => bytes!.json()).toThrow('the value of "b" is not JSON');
    expect(() => text!.json()).toThrow('the value of "t" is not JSON');
    // The byte order mark is preserved.
    expect(text!.text()).toBe("\ufefftext");
    expect(empty!.value).toEqual(new Uint8Array());
  });

  test("`batch` returns one result per operation, even if the whole batch is rejected", async () => {
    const results = [
      { ok: true, ModifyIndex: 9 },
      { ok: false, ModifyIndex: 4, code: "cas-failed" },
      { ok: false, ModifyIndex: 3, code: "rolled-back" },
    ];
    const operations: Operation[] = [{ put: "x", value: "5" }, { delete: "y", cas: 0 }, { delete: "z" }];
    const expected = [
      { ok: true, modifyIndex: 9 },
      { ok: false, modifyIndex: 4, code: "cas-failed" },
      { ok: false, modifyIndex: 3, code: "rolled-back" },
    ];
    const { client } = scripted(() => json({ ok: true, results }));
    expect(await success(client.batch(operations))).toEqual({ ok: false, results: expected });
    const atomic = scripted(() => json({ ok: false, code: "cas-failed", results }, 409));
    expect(await success(atomic.client.batch(operations, { atomic: true }))).toEqual({
      ok: false,
      results: expected,
    });
  });

  test("`command` returns the result, index, term and leader", async () => {
    for (const result of ["OK", null, 1, true, { base64: "gA==" }]) {
      const { client } = scripted(() => json({ ok: true, index: 4, term: 2, leader: "A", result }));
      expect(await success(client.command("GET x"))).toEqual({ result, index: 4, term: 2, leader: "A" });
    }
  });

  test("the error of a rejected command includes the node's reason", async () => {
    const { client } = scripted(() =>
      json(
        { ok: false, error: "Unknown verb", code: "unknown-verb", status: 400, detail: 'unknown verb "FOO"' },
        400,
      ),
    );
    const error = (await failure(client.command("FOO"))) as ClientError;
    expect(error).toMatchObject({ code: "unknown-verb", status: 400, outcome: "none" });
    expect(error.message).toBe(`the write was not applied; ${A}: 400 unknown verb "FOO"`);
    expect(error.attempts).toEqual([
      { node: A, status: 400, said: '400 unknown verb "FOO"', outcome: "none" },
    ]);
    expect(error.name).toBe("ClientError");
    expect(error).toBeInstanceOf(RaftLiteError);
  });

  test("`health` reports whether a node is healthy, quiesced or unhealthy", async () => {
    const health = async (body: object, code: number) =>
      await success(scripted(() => json(body, code), { timeoutMs: 100 }).client.health());
    expect(await health({ ok: true, node: "A" }, 200)).toEqual({
      healthy: true,
      node: "A",
      reason: null,
      quiet: false,
    });
    expect(await health({ ok: true, node: "A", quiet: true }, 200)).toMatchObject({
      healthy: true,
      quiet: true,
    });
    expect(await health({ ok: false, node: "A", code: "unhealthy", reason: "no leader" }, 503)).toEqual({
      healthy: false,
      node: "A",
      reason: "no leader",
      quiet: false,
    });
    await expect(health({ ok: false, code: "stopped" }, 503)).rejects.toMatchObject({ code: "stopped" });
  });

  test("`leader()`, `members()` and `status()` return the node's parsed response", async () => {
    expect(await success(scripted(() => json("")).client.leader())).toBeNull();
    expect(await success(scripted(() => json("h:1/A")).client.leader())).toBe("h:1/A");
    expect(await success(scripted(() => json(["h:1", "h:2"])).client.members())).toEqual(["h:1", "h:2"]);
    const { client, network } = scripted(() => status("A", "Leader"));
    expect(await success(client.status({ log: "all" }))).toMatchObject({ node: "A", state: "Leader" });
    expect(network.seen[0]!.query.get("log")).toBe("all");
    const notUtf8 = scripted(() => new Response(Uint8Array.of(0x22, 0xff, 0x22)));
    expect(await failure(notUtf8.client.leader())).toMatchObject({ code: "no-node" });
    expect(await failure(scripted(() => json({ status: "up" })).client.status())).toMatchObject({
      code: "no-node",
    });
  });
});

test.each<[string, (client: Client) => Promise<unknown>]>([
  ["put with CAS", (client) => client.put("k", "v", { CAS: 0 } as never)],
  ["put with a bare index", (client) => client.put("k", "v", 7 as never)],
  ["put with a session", (client) => client.put("k", "v", { acquire: "s" } as never)],
  ["delete with index", (client) => client.delete("k", { index: 7 } as never)],
  ["deleteAll with cas", (client) => client.deleteAll("k", { cas: 7 } as never)],
  ["batch with Atomic", (client) => client.batch([{ delete: "k" }], { Atomic: true } as never)],
  ["an operation with Index", (client) => client.batch([{ delete: "k", Index: 7 } as never])],
  ["a transaction step with cas", (client) => client.txn([{ verb: "delete", key: "k", cas: 7 } as never])],
  ["set with an index", (client) => client.txn([{ verb: "set", key: "k", value: "", index: 0 } as never])],
  ["txn with cas", (client) => client.txn([{ verb: "delete", key: "k" }], { cas: 7 } as never)],
  ["update with cas", (client) => client.update("k", () => "v", { cas: 7 } as never)],
  ["command with cas", (client) => client.command("SET k=v", { cas: 7 } as never)],
  ["lock with LockDelay", (client) => client.lock("k", { LockDelay: 60_000 } as never)],
])(
  "%s is rejected with `bad-guard`, because the intended condition would be silently ignored",
  async (_name, call) => {
    const { client } = scripted(() => written(1));
    expect(await failure(call(client))).toMatchObject({ code: "bad-guard", outcome: "none", attempts: [] });
  },
);

test.each(["secret\n", " secret\r\n", "\ufeffsecret"])("the token %j is trimmed", async (token) => {
  const sent: (string | null)[] = [];
  const fetch = async ({ headers }: Request) => {
    sent.push(headers.get("authorization"));
    return new Response("", { status: 401 });
  };
  const options = { nodes: ["http://127.0.0.1:1"], fetch };
  await createClient({ ...options, token })
    .get("a")
    .catch(() => undefined);
  const caller = createCaller(options);
  for (const source of [token, () => token]) sent.push(`Bearer ${(await withToken(caller, source)).token}`);
  expect(new Set(sent)).toEqual(new Set(["Bearer secret"]));
});

import { afterEach, beforeEach, describe, expect, test } from "vitest";
import { RaftLiteError } from "../../../../shared/errors.ts";
import { FACES } from "../support.ts";
import type { Problem } from "./support.ts";
import { Kv, SoloNode } from "./support.ts";

describe.each(FACES)("GET /v1/kv over %s", (_name, open) => {
  let kv: Kv;
  beforeEach(async () => {
    kv = await Kv.open(open);
  });
  afterEach(() => kv.close());

  const problem = async (path: string): Promise<Problem & { readonly status: number }> => {
    const { status, body, headers } = await kv.call<Problem>("GET", path);
    expect(headers.get("content-type")).toBe("application/problem+json");
    return { status, ...body };
  };

  describe("one key", () => {
    test("GET returns a key in Consul's format, with the fields in the documented order", async () => {
      await kv.put("/x?flags=42", "first");
      await kv.put("/y", "other");
      await kv.put("/x?flags=42", "hello");
      const reply = await kv.get("/x");
      expect(reply.status).toBe(200);
      expect(reply.headers.get("content-type")).toBe("application/json");
      expect(reply.text).toBe(
        '[{"Key":"x","Value":"aGVsbG8=","Flags":42,"CreateIndex":2,"ModifyIndex":4,"LockIndex":0}]',
      );
      expect(reply.index).toBe(4);
    });

    test("GET returns an empty value as null, like Consul", async () => {
      await kv.put("/x", "");
      expect((await kv.get("/x")).body[0]?.Value).toBeNull();
    });

    test("GET returns a key that a text command wrote", async () => {
      kv.solo.bench.command("SET x=5");
      expect((await kv.get("/x")).body).toMatchObject([{ Value: "NQ==", Flags: 0, ModifyIndex: 2 }]);
    });

    test("an absent key is 404 and carries the store's index", async () => {
      await kv.put("/other");
      const reply = await kv.call<Problem>("GET", "/x");
      expect(reply).toMatchObject({ status: 404, index: 2, body: { code: "key-not-found" } });
      expect(reply.headers.get("content-type")).toBe("application/problem+json");
    });

    test("a deleted key is 404 with the index of its deletion", async () => {
      await kv.put("/x");
      await kv.delete("/x");
      expect(await kv.get("/x")).toMatchObject({ status: 404, index: 3 });
    });

    test("GET without ?recurse does not match longer keys", async () => {
      await kv.put("/xy");
      expect((await kv.get("/x")).status).toBe(404);
    });

    test("an empty store reports index 1, because a Consul client would not block on index 0", async () => {
      expect((await kv.get("/x")).index).toBe(1);
    });

    test("read responses carry cache-control: no-store", async () => {
      await kv.put("/x");
      expect((await kv.get("/x")).headers.get("cache-control")).toBe("no-store");
      expect((await kv.get("/none")).headers.get("cache-control")).toBe("no-store");
    });

    test("HEAD is GET without the body", async () => {
      await kv.put("/x");
      expect(await kv.call("HEAD", "/x")).toMatchObject({ status: 200, index: 2 });
      expect(await kv.call("HEAD", "/none")).toMatchObject({ status: 404, index: 2 });
    });
  });

  describe("?raw", () => {
    test("?raw returns the value's bytes unchanged", async () => {
      const value = Uint8Array.from({ length: 256 }, (_, i) => i);
      await kv.put("/x", value);
      const reply = await kv.face.call("GET", "/v1/kv/x?raw");
      expect(reply.status).toBe(200);
      expect(Buffer.from(reply.bytes).equals(value)).toBe(true);
      expect(reply.headers.get("x-consul-index")).toBe("2");
    });

    test("a value of 1 MiB is returned byte for byte, with and without ?raw", async () => {
      const value = Uint8Array.from({ length: 1_048_576 }, (_, i) => (i * 7919) >> 3);
      await kv.put("/x", value);
      const reply = await kv.face.call("GET", "/v1/kv/x?raw");
      expect(Buffer.from(reply.bytes).equals(value)).toBe(true);
      const [row] = (await kv.get("/x")).body;
      expect(Buffer.from(row?.Value ?? "", "base64").equals(value)).toBe(true);
    });

    test("?raw returns an empty body for an empty value", async () => {
      await kv.put("/x", "");
      expect(await kv.get("/x?raw")).toMatchObject({ status: 200, text: "", index: 2 });
    });

    test("?raw sets headers that stop a browser from sniffing or executing the value", async () => {
      await kv.put("/x", "<script>alert(1)</script>");
      const { headers } = await kv.get("/x?raw");
      expect(headers.get("content-type")).toBe("application/octet-stream");
      expect(headers.get("x-content-type-options")).toBe("nosniff");
      expect(headers.get("content-security-policy")).toBe("sandbox");
    });

    test("?raw returns 404 for a missing key", async () => {
      const { status, headers } = await kv.get("/x?raw");
      expect([status, headers.get("raft-code")]).toEqual([404, "key-not-found"]);
    });
  });

  describe("?recurse", () => {
    test("?recurse returns all keys under the prefix in byte order", async () => {
      for (const key of ["b", "a/2", "a/10", "a", "ab", "a/\u{ff5e}", "a/\u{1f600}"]) {
        await kv.put(`/${encodeURIComponent(key)}`, key);
      }
      const { body, status } = await kv.get("/a?recurse");
      expect(status).toBe(200);
      expect(body.map(({ Key }) => Key)).toEqual(["a", "a/10", "a/2", "a/\u{ff5e}", "a/\u{1f600}", "ab"]);
      expect(body.map(({ Value }) => Buffer.from(Value, "base64").toString())).toEqual(
        body.map(({ Key }) => Key),
      );
    });

    test.each(["?recurse", "/?recurse"])("%s without a prefix returns all keys", async (path) => {
      await kv.put("/a");
      await kv.put("/b");
      expect((await kv.get(path)).body.map(({ Key }) => Key)).toEqual(["a", "b"]);
    });

    test.each(["/c?recurse", "/?recurse"])("%s returns 404 if no key matches", async (path) => {
      await kv.put("/a");
      await kv.delete("/a");
      expect(await kv.get(path)).toMatchObject({ status: 404, index: 3, body: { code: "key-not-found" } });
    });

    test("a list response is not reused after a change, or for another prefix or format", async () => {
      const texts = async () => {
        const paths = ["/a?recurse", "/a?keys", "/?keys&separator=/", "/?keys", "/a?recurse"];
        const replies = [];
        for (const path of paths) replies.push((await kv.get(path)).text);
        return replies;
      };
      await kv.put("/a/1", "x");
      const row = (ModifyIndex: number, Value: string) =>
        `[{"Key":"a/1","Value":"${Value}","Flags":0,"CreateIndex":2,"ModifyIndex":${ModifyIndex},"LockIndex":0}]`;
      expect(await texts()).toEqual([row(2, "eA=="), '["a/1"]', '["a/"]', '["a/1"]', row(2, "eA==")]);
      await kv.put("/a/1", "y");
      expect(await texts()).toEqual([row(3, "eQ=="), '["a/1"]', '["a/"]', '["a/1"]', row(3, "eQ==")]);
      await kv.put("/b", "y");
      expect(await texts()).toEqual([row(3, "eQ=="), '["a/1"]', '["a/","b"]', '["a/1","b"]', row(3, "eQ==")]);
      await kv.delete("/a/1");
      expect((await kv.get("/a?recurse")).status).toBe(404);
    });

    test("a long list is streamed completely, as of the time of the request", async () => {
      const { bench } = kv.solo;
      const expected: string[] = [];
      for (let i = 0; i < 1500; i++) {
        const key = `k${String(i).padStart(4, "0")}`;
        bench.command(`SET ${key}=${"v".repeat(300)}`);
        expected.push(key);
        if (i % 500 === 0) bench.flush();
      }
      const before = bench.last;
      const reply = await kv.get("/k?recurse");
      expect(reply.body.map(({ Key }) => Key)).toEqual(expected);
      expect(reply.index).toBe(before);
    });
  });

  describe("?keys", () => {
    beforeEach(async () => {
      for (const key of ["a", "a/b", "a/c/1", "a/c/2", "a/d/", "b/x", "z"]) await kv.put(`/${key}`);
    });

    test.each([
      ["?keys", ["a", "a/b", "a/c/1", "a/c/2", "a/d/", "b/x", "z"]],
      ["/a/?keys", ["a/b", "a/c/1", "a/c/2", "a/d/"]],
      ["/a?keys", ["a", "a/b", "a/c/1", "a/c/2", "a/d/"]],
      ["/?keys&separator=/", ["a", "a/", "b/", "z"]],
      ["/a/?keys&separator=/", ["a/b", "a/c/", "a/d/"]],
      ["/a?keys&separator=/", ["a", "a/"]],
      ["/a/c/?keys&separator=%2F", ["a/c/1", "a/c/2"]],
      ["/a/?keys&separator=c/", ["a/b", "a/c/", "a/d/"]],
      ["/a/?keys&separator=", ["a/b", "a/c/1", "a/c/2", "a/d/"]],
      ["/a/?keys&separator=none", ["a/b", "a/c/1", "a/c/2", "a/d/"]],
      ["/a/?keys&recurse", ["a/b", "a/c/1", "a/c/2", "a/d/"]],
    ])("GET %s lists the expected key names", async (path, expected) => {
      const reply = await kv.call<string[]>("GET", path);
      const written = ["a", "a/b", "a/c/1", "a/c/2", "a/d/", "b/x", "z"];
      const last = written.findLastIndex((key) => key.startsWith(path.split("?")[0]!.slice(1)));
      expect(reply).toMatchObject({ status: 200, index: 2 + last });
      expect(reply.body).toEqual(expected);
    });

    test("?keys returns 404 if the prefix has no keys", async () => {
      expect(await problem("/c?keys")).toMatchObject({ status: 404, code: "key-not-found" });
    });

    test("?keys returns [] for the empty prefix of an empty store, as Consul does", async () => {
      await kv.delete("/?recurse");
      expect(await kv.get("/?keys")).toMatchObject({ status: 200, text: "[]" });
    });

    test("control characters in keys are escaped", async () => {
      await kv.put("/%1b%5b%c2%9b%e2%80%ae");
      const reply = await kv.call<string[]>("GET", "/%1b?keys");
      expect(reply.text).toBe('["\\u001b[\\u009b\\u202e"]');
      const rows = await kv.get("/%1b?recurse");
      expect(rows.text).toContain('"Key":"\\u001b[\\u009b\\u202e"');
      expect(rows.body[0]?.Key).toBe("\u001b[\u009b\u202e");
    });
  });

  describe("read consistency", () => {
    test("a read is linearizable and may be forwarded by default", async () => {
      await kv.get("/x");
      await kv.get("/?recurse&timeout=2s");
      expect(kv.solo.api.asked).toEqual([
        {
          what: "read",
          options: { timeoutMs: 5000, forward: true, keys: [{ key: "x", isPrefix: false, page: null }] },
        },
        {
          what: "read",
          options: { timeoutMs: 2000, forward: true, keys: [{ key: "", isPrefix: true, page: null }] },
        },
      ]);
    });

    test("a read of /v1/kv honours raft-forward: never", async () => {
      await kv.face.call("GET", "/v1/kv/x", null, { "raft-forward": "never" });
      expect(kv.solo.api.asked).toEqual([
        {
          what: "read",
          options: { timeoutMs: 5000, forward: false, keys: [{ key: "x", isPrefix: false, page: null }] },
        },
      ]);
    });

    test("a linearizable read fetches the value only after the read is confirmed", async () => {
      kv.solo.beforeRead = () => void kv.solo.bench.command("SET x=new");
      expect((await kv.get("/x")).body).toMatchObject([{ Value: btoa("new"), ModifyIndex: 2 }]);
    });

    test.each(["?stale", "?stale=1", "?stale=True"])(
      "a read with %s does not contact the leader",
      async (query) => {
        await kv.put("/x");
        kv.solo.api.asked.length = 0;
        expect((await kv.get(`/x${query}`)).status).toBe(200);
        expect(kv.solo.api.asked).toEqual([]);
      },
    );

    test.each(["?stale=False", "?stale=0", "?consistent"])("%s is a linearizable read", async (query) => {
      await kv.get(`/x${query}`);
      expect(kv.solo.api.asked).toHaveLength(1);
    });
  });

  test("a read without a leader gets 503 with the outcome `none`", async () => {
    const read = () =>
      Promise.reject(
        new RaftLiteError("no-leader", "no leader", { status: 503, details: { outcome: "none" } }),
      );
    const lonely = await Kv.open(open, new SoloNode({ read }));
    try {
      const reply = await lonely.call<Problem>("GET", "/x");
      expect(reply).toMatchObject({ status: 503, body: { code: "no-leader", outcome: "none" } });
      expect((await lonely.call("GET", "/x?stale")).status).toBe(404);
    } finally {
      await lonely.close();
    }
  });

  describe("bad parameters", () => {
    test.each([
      ["raw&raw", "raw"],
      ["keys&separator=a&separator=b", "separator"],
      ["raw&recurse", "raw"],
      ["raw&keys", "raw"],
      ["stale&consistent", "stale"],
      ["index=&index=1", "index"],
      ["index=x", "index"],
      ["index=-1", "index"],
      ["index=1.5", "index"],
      ["index=1e3", "index"],
      ["index=123456789012345678901", "index"],
      ["index=1&index=2", "index"],
      ["index=1&wait=banana", "wait"],
      ["index=1&wait=-1s", "wait"],
      ["index=1&wait=5x", "wait"],
      ["index=1&wait=5s10", "wait"],
      ["index=1&wait=1s&wait=2s", "wait"],
      ["wait=banana", "wait"],
      ["timeout=0", "timeout"],
      ["timeout=61s", "timeout"],
    ])("a read with ?%s gets 400 bad-parameter", async (query, parameter) => {
      expect(await problem(`/x?${query}`)).toMatchObject({ status: 400, code: "bad-parameter", parameter });
      expect(kv.solo.api.asked).toEqual([]);
    });

    test.each(["separator=%", "separator=%zz", "separator=%ff", "index=1%"])(
      "a read with the malformed query ?%s gets 400 bad-query",
      async (query) => {
        const { status, code } = await problem(`/x?keys&${query}`);
        expect([status, code]).toEqual([400, "bad-query"]);
      },
    );

    test.each(["", "/"])("GET /v1/kv%s gets 400 missing-key", async (path) => {
      expect(await problem(path)).toMatchObject({ status: 400, code: "missing-key" });
      expect(await problem(`${path}?raw`)).toMatchObject({ status: 400, code: "missing-key" });
    });

    test("a read ignores unknown query parameters", async () => {
      await kv.put("/x");
      expect((await kv.get("/x?dc=dc1&pretty&cas=abc&__proto__=1")).status).toBe(200);
    });

    test("a read with a misspelt raft-forward value gets 400", async () => {
      const reply = await kv.face.call("GET", "/v1/kv/x", null, { "raft-forward": "nevr" });
      expect(reply.status).toBe(400);
    });
  });
});

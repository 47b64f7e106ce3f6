import { describe, expect, onTestFinished, test } from "vitest";
import { Caller } from "../consul/support.ts";
import { FACES } from "../support.ts";
import type { Row } from "./support.ts";
import { Kv } from "./support.ts";

const IN_2100 = 4_102_444_800_000;
const IN_2020 = 1_577_836_800_000;
const expiring = { putExpiring: "a", value: "1" };

describe.each(FACES)("refused expiries over %s", (_name, face) => {
  async function open(): Promise<Kv> {
    const kv = await Kv.open(face);
    onTestFinished(() => kv.close());
    return kv;
  }

  test.each([
    ...["", "5", "5000", "0s", "999ms", "-5s", "87600h1ms", "5w", "5M", "5m5", "1e3s", "5m&expire-in=5m"],
    ...["d", "7D", "7dd", "1d5", "7days", "1.d", "3650d1s"],
    ...["5m&acquire=s", "5m&release=s", "5m&acquire"],
  ])("PUT ?expire-in=%s is a bad expiry", async (query) => {
    const kv = await open();
    const { status, body } = await kv.put(`/a?expire-in=${query}`);
    expect([status, body, kv.solo.log]).toMatchObject([400, { code: "bad-expiry" }, []]);
  });

  test.each<object>([
    expiring,
    { ...expiring, expireIn: "5m", expiresAt: IN_2100 },
    ...[300, "300", "0.9s", "87601h", true, ["5m"]].map((expireIn) => ({ ...expiring, expireIn })),
    ...[0, IN_2020 - 1, IN_2100 / 1000, IN_2100 + 0.5, 8.64e15 + 1, String(IN_2100), "2100-01-01"].map(
      (expiresAt) => ({ ...expiring, expiresAt }),
    ),
    { put: "a", value: "1", expireIn: "5m" },
    { delete: "a", expireIn: "5m" },
  ])("the operation %j is a bad expiry", async (operation) => {
    const kv = await open();
    const { status, body } = await kv.batch([{ put: "b", value: "" }, operation]);
    expect([status, body, kv.solo.log]).toMatchObject([400, { code: "bad-expiry", operation: 1 }, []]);
  });

  test("an expiry on a deletion or on a whole batch is refused", async () => {
    const kv = await open();
    const ops = [{ put: "a", value: "" }];
    const replies = [
      await kv.delete("/a?expire-in=5m"),
      await kv.call("POST", "?expire-in=5m", JSON.stringify({ ops })),
      await kv.call("POST", "", JSON.stringify({ ops, expireIn: "5m" })),
    ];
    expect(replies).toMatchObject(Array(3).fill({ status: 400, body: { code: "bad-expiry" } }));
    expect(kv.solo.log).toEqual([]);
  });

  test.each([
    { put: "a" },
    { delete: "a" },
    { recurse: true },
    { CAS: 0 },
    { base64: "" },
    { putExpiring: 5 },
  ])("a putExpiring with %j is refused like a put", async (odd) => {
    const { status, body } = await (await open()).batch([{ ...expiring, expireIn: "5m", ...odd }]);
    expect([status, body.code]).toEqual([400, "bad-field"]);
  });

  test("an expiring value above 750,000 bytes is refused in every form", async () => {
    const kv = await open();
    const text = `${"€".repeat(250_000)}x`;
    const replies = [
      await kv.put("/a?expire-in=5m", text),
      await kv.put("/a?expire-in=5m&cas=0", text),
      await kv.batch([{ putExpiring: "a", value: text, expireIn: "5m" }]),
      await kv.batch([
        { putExpiring: "a", base64: Buffer.from(text).toString("base64"), expiresAt: IN_2100 },
      ]),
    ];
    expect(replies).toMatchObject(Array(4).fill({ status: 413, body: { code: "value-too-large" } }));
    expect(kv.solo.log).toEqual([]);
  });
});

describe("expiring keys at a follower", () => {
  test.each([
    ["1s", 1000],
    ["1.1h", 3_960_000],
    ["1m30s", 90_000],
    ["7d", 604_800_000],
    ["0.5d500ms1d", 129_600_500],
    ["3650d", 315_360_000_000],
    ["87600h", 315_360_000_000],
  ])("the moment of %s is the entry's time plus that duration, in both forms", async (expireIn, ms) => {
    const caller = await Caller.open();
    const timeout = (nonce: string) => `timeout=5000-call-${nonce.repeat(16)}-${1_700_000_100_000}`;
    const put = await caller.put(`kv/a?expire-in=${expireIn}&${timeout("a")}`, "1");
    const ops = [{ putExpiring: "b", value: "1", expireIn }];
    const batch = await caller.call("POST", `kv?${timeout("b")}`, { ops });
    expect((await caller.row("a"))?.ExpiresAt).toBe(Number(put.headers["raft-time"]) + ms);
    expect((await caller.row("b"))?.ExpiresAt).toBe(Number(batch.headers["raft-time"]) + ms);
  });

  test("both forms take cas, 64-bit flags and 750,000 bytes", { tags: "long" }, async () => {
    const caller = await Caller.open();
    const [flags, value] = [2n ** 64n - 1n, "€".repeat(250_000)];
    const put = async () => (await caller.put(`kv/a?expire-in=1h&cas=0&flags=${flags}`, value)).body;
    const body = `{"ops":[{"putExpiring":"b","value":"${value}","expireIn":"1h","cas":0,"flags":${flags}}]}`;
    const batch = async () => (await caller.call("POST", "kv", body)).body;
    expect([await put(), await put()]).toEqual([true, false]);
    expect([await batch(), await batch()]).toMatchObject([true, false].map((ok) => ({ results: [{ ok }] })));
    for (const key of ["a", "b"])
      expect((await caller.get(`kv/${key}`)).text.slice(-200)).toMatch(`"Flags":${flags},`);
  });

  test("every row of an expiring key has ExpiresAt, and no other row", { tags: "long" }, async () => {
    const caller = await Caller.open();
    await caller.put("kv/k/plain", "1");
    const waits = [await caller.blocked("kv/k/a?index=1"), await caller.blocked("kv/k/a?recurse&index=1")];
    await caller.call("POST", "kv", { ops: [{ putExpiring: "k/a", value: "1", expiresAt: IN_2100 }] });
    const moments = (rows: unknown) => (rows as Row[]).map((row) => row.ExpiresAt);
    for (const wait of waits) expect(moments((await caller.world.answer(wait)).body)).toEqual([IN_2100]);
    expect(moments((await caller.get("kv/k/a?stale")).body)).toEqual([IN_2100]);
    expect(moments((await caller.get("kv/k/?recurse")).body)).toEqual([IN_2100, undefined]);

    const Index = (await caller.row("k/a"))!.ModifyIndex;
    const reads = [
      { Verb: "get", Key: "k/a" },
      { Verb: "get-tree", Key: "k/" },
      { Verb: "check-index", Key: "k/a", Index },
    ];
    const results = async (...steps: object[]) =>
      moments(((await caller.txn(...steps)).body as { Results: { KV: Row }[] }).Results.map(({ KV }) => KV));
    const wanted = [IN_2100, IN_2100, undefined, IN_2100];
    expect(await results(...reads)).toEqual(wanted);
    for (const path of ["key?key=k/a", "list?folder=k/a"])
      expect((await caller.get(`observe/${path}`)).body).toMatchObject([{ expiresAt: IN_2100 }]);
    expect(await results(...reads, { Verb: "set", Key: "k/a", Value: "MQ==" })).toEqual([
      ...wanted,
      undefined,
    ]);
  });

  test("an expiry ends a blocking read, and a past moment deletes the key at once", {
    tags: "long",
  }, async () => {
    const caller = await Caller.open();
    const { index } = await caller.put("kv/a?expire-in=2s", "1");
    await caller.call("POST", "kv", { ops: [{ putExpiring: "past", value: "1", expiresAt: IN_2020 }] });
    expect((await caller.get(`kv/a?index=${index}&wait=4s`)).status).toBe(404);
    expect(await caller.row("past")).toBeUndefined();
  });
});

test.each<[string, string, string]>([
  ["PUT", "/a?ttl=5", "1"],
  ["PUT", "/a?ttlMs=5000&cas=0", "1"],
  ["PUT", "/a?expireIn=5m", "1"],
  ["POST", "", '{"ops":[{"put":"a","value":"1","expireInMs":5000}]}'],
  ["POST", "", '{"ops":[{"put":"a","value":"1","ttlMs":5000}]}'],
  ["POST", "", `{"ops":[{"put":"a","value":"1","expiresAt":${IN_2100}}]}`],
])("%s %s %s is refused, and names the right form", async (method, path, body) => {
  for (const [, face] of FACES) {
    const kv = await Kv.open(face);
    onTestFinished(() => kv.close());
    expect(await kv.call(method, path, body)).toMatchObject({
      status: 400,
      body: { detail: expect.stringContaining("?expire-in=5m") },
    });
    expect((await kv.get("/a")).status).toBe(404);
  }
});

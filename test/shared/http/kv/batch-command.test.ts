import { describe, expect, onTestFinished, test } from "vitest";
import { FACES } from "../support.ts";
import type { BatchBody } from "./support.ts";
import { Kv } from "./support.ts";

const MISSING = { ok: false, ModifyIndex: 0, code: "cas-failed" };

describe.each(FACES)("over %s", (_name, open) => {
  /** Returns a store with the keys `job` and `other` at the index `cas`. */
  async function stage() {
    const kv = await Kv.open(open);
    onTestFinished(() => kv.close());
    const { body } = await kv.batch(["job", "other"].map((put) => ({ put, value: "1" })));
    return { kv, cas: body.results[0]!.ModifyIndex };
  }

  test.each([0, 200])(
    "one racer wins an atomic batch with a guarded delete and %i more puts",
    async (count) => {
      const { kv, cas } = await stage();
      const more = Array(count).fill({ put: "other", value: "1" });
      const pay = (value: string) =>
        kv.batch([{ delete: "job", cas }, { put: "paid", value }, ...more], true);
      const won = await pay("first");
      const done = { ok: true, ModifyIndex: won.index };
      expect([won.status, won.body]).toEqual([200, { ok: true, results: Array(2 + count).fill(done) }]);
      const lost = await pay("second");
      const rolledBack = { ok: false, ModifyIndex: won.index, code: "rolled-back" };
      expect([lost.status, lost.body.operation]).toEqual([409, 0]);
      expect(lost.body.results).toEqual([MISSING, ...Array(1 + count).fill(rolledBack)]);
      expect(kv.contents).toEqual({ other: "1", paid: "first" });
    },
  );

  test("a guarded delete of a missing key fails alone, and in a batch that is not atomic", async () => {
    const { kv, cas } = await stage();
    const gone = { delete: "gone", cas };
    expect(await kv.batch([gone], true)).toMatchObject({
      status: 409,
      body: { operation: 0, results: [MISSING] },
    });
    const { status, body, index } = await kv.batch([gone, { ...gone, cas: 0 }, { delete: "job", cas }]);
    const results = [MISSING, { ok: true, ModifyIndex: 0 }, { ok: true, ModifyIndex: index }];
    expect([status, body]).toEqual([200, { ok: true, results }]);
    expect((await kv.delete(`/gone?cas=${cas}`)).body).toBe(true);
  });

  test("results and errors have the caller's positions", async () => {
    const { kv, cas } = await stage();
    const first = { delete: "job", cas };
    expect((await kv.batch([first, { delete: "other", cas: cas + 7 }], true)).body).toMatchObject({
      operation: 1,
      results: [{ code: "rolled-back" }, { code: "cas-failed", ModifyIndex: cas }],
    });
    expect((await kv.batch([first, { put: "", value: "" }], true)).body).toMatchObject({
      code: "bad-key",
      operation: 1,
    });
    expect(kv.contents).toEqual({ job: "1", other: "1" });
  });

  test("a guarded delete counts as two operations, but only in an atomic batch", async () => {
    const { kv, cas } = await stage();
    const deletes = (count: number) => Array(count).fill({ delete: "gone", cas });
    expect((await kv.batch(deletes(2048), true)).status).toBe(409);
    expect(await kv.batch(deletes(2049), true)).toMatchObject({
      status: 400,
      text: expect.stringContaining("two"),
    });
    expect((await kv.batch(deletes(4096))).status).toBe(200);
  });

  test("a put with ?result is answered as a batch", async () => {
    const { kv, cas } = await stage();
    const put = () => kv.call<BatchBody>("PUT", `/job?result&cas=${cas}`, "2");
    const { body, index } = await put();
    expect(body).toEqual({ ok: true, results: [{ ok: true, ModifyIndex: index }] });
    expect((await put()).body.results).toEqual([{ ok: false, ModifyIndex: index, code: "cas-failed" }]);
    expect((await kv.put("/job?result&acquire=s")).status).toBe(400);
    expect(kv.contents.job).toBe("2");
  });
});

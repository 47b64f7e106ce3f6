import { afterEach, beforeEach, describe, expect, onTestFinished, test, vi } from "vitest";
import { Pacer } from "../../../../shared/http/pacer.ts";
import { OpenScans } from "../../../../shared/store/lists/open-scans.ts";
import { put } from "../../store/support.ts";
import { FACES } from "../support.ts";
import type { Problem, Row } from "./support.ts";
import { Kv } from "./support.ts";

describe.each(FACES)("pages over %s", (_name, open) => {
  let kv: Kv;
  const fill = (keys: readonly string[], value = "v") =>
    kv.solo.bench.operations(keys.map((key) => put(key, value)));
  beforeEach(async () => {
    kv = await Kv.open(open);
    fill(["o", "p/1", "p/2", "p/3", "q"]);
  });
  afterEach(async () => {
    vi.restoreAllMocks();
    await kv.close();
  });

  async function page(query: string, prefix = "p/"): Promise<[string[], boolean]> {
    const { status, body } = await kv.call<{ Rows: Row[]; More: boolean }>(
      "GET",
      `/${prefix}?recurse&${query}`,
    );
    expect(status).toBe(200);
    return [body.Rows.map(({ Key }) => Key), body.More];
  }

  test("a page has the rows of a list, and the store's index", async () => {
    const list = await kv.get("/p/?recurse");
    await kv.put("/other");
    const { text, index } = await kv.get("/p/?recurse&page-size=1000");
    expect([text, index]).toEqual([`{"Rows":${list.text},"More":false}`, 3]);
  });

  test.each([
    ["page-size=2", "12", true],
    ["page-size=3", "123", false],
    ["page-size=1&page-after=p/1", "2", true],
    ["page-size=2&page-reverse", "32", true],
    ["page-size=2&page-reverse=false", "12", true],
    ["page-size=2&page-reverse&page-after=p/3", "21", false],
    ["page-size=9&page-after=p/3", "", false],
    ["page-size=9&page-after=", "123", false],
    ["page-size=9&page-after=&page-reverse", "", false],
    ["page-size=9&page-after=a", "123", false],
    ["page-size=9&page-after=p/&page-reverse", "", false],
    ["page-size=9&page-after=p0", "", false],
    ["page-size=9&page-after=z&page-reverse", "321", false],
    ["page-size=9&page-after=p/2%00&page-reverse", "21", false],
    [`page-size=9&page-after=p/2${"x".repeat(3000)}`, "3", false],
  ])("query %# gives its keys, and none outside the prefix", async (query, digits, hasMore) => {
    expect(await page(query)).toEqual([[...digits].map((digit) => `p/${digit}`), hasMore]);
  });

  test("an empty prefix gives an empty page", async () => {
    expect(await page("page-size=1", "none/")).toEqual([[], false]);
  });

  test.each(["0", "1001", "", "-1", "1.5", "ten", "1&page-size=1", "1&index=2", "1&changes", "1&changes=ID"])(
    "page-size=%s is refused",
    async (rest) => {
      const { status, body } = await kv.call<Problem>("GET", `/p/?recurse&page-size=${rest}`);
      expect([status, body.code, body.parameter]).toEqual([400, "bad-parameter", "page-size"]);
    },
  );

  test.each(["keys", "keys&recurse", "keys&separator=/"])("?%s refuses page-size", async (form) => {
    const { status, body } = await kv.call<Problem>("GET", `/p/?${form}&page-size=1`);
    expect([status, body.parameter, body.detail]).toEqual([
      400,
      "page-size",
      expect.stringContaining("?recurse"),
    ]);
  });

  test.each([
    ["/p/1?", "page-size=0&page-after=z&page-reverse"],
    ["/p/?keys&recurse&", "page-after=z&page-reverse"],
    ["/p/?recurse&", "page-after=z&page-reverse"],
  ])("%s ignores %s", async (path, ignored) => {
    expect(await kv.get(path + ignored)).toMatchObject({ status: 200, text: (await kv.get(path)).text });
  });

  test("a page is read after the leader's confirmation, unless it is stale", async () => {
    kv.solo.beforeRead = () => void fill(["p/4"]);
    expect(await page("page-size=1&page-reverse&stale")).toEqual([["p/3"], true]);
    expect(await page("page-size=1&page-reverse")).toEqual([["p/4"], true]);
  });

  test("a page ends after 4 MiB of values", { tags: "long" }, async () => {
    for (let at = 0; at < 9; at++) fill([`big/${at}`], "v".repeat(1 << 19));
    kv.solo.bench.flush();
    for (const query of ["page-size=100", "page-size=100&page-reverse"])
      expect(await page(query, "big/")).toMatchObject([{ length: 8 }, true]);
    expect(await page("page-size=100&page-after=big/0", "big/")).toMatchObject([{ length: 8 }, false]);
  });

  test("a long page takes several turns of the pacer, and closes its scan", async () => {
    fill(Array.from({ length: 1001 }, (_, at) => `many/${at}`));
    const turn = vi.spyOn(Pacer.prototype, "turn");
    const close = vi.spyOn(OpenScans.prototype, "remove");
    expect(await page("page-size=1000", "many/")).toMatchObject([{ length: 1000 }, true]);
    expect(turn.mock.calls.length).toBeGreaterThan(3);
    expect(close).toHaveBeenCalledOnce();
    await kv.call("HEAD", "/many/?recurse&page-size=1000");
    await vi.waitFor(() => expect(close).toHaveBeenCalledTimes(2));
  });

  test("a page shows no key that a wrapper hides from its lists", async () => {
    const { api, bench } = kv.solo;
    const wrapper = new Proxy(bench.store, {
      get(store, name) {
        if (name === "openList") return () => store.openList("p/2");
        const member: unknown = Reflect.get(store, name);
        return typeof member === "function" ? member.bind(store) : member;
      },
    });
    const face = await open(api, wrapper, {});
    onTestFinished(() => face.close());
    const { text } = await face.call("GET", "/v1/kv/p/?recurse&page-size=9");
    expect(JSON.parse(text)).toMatchObject([{ Key: "p/2" }]);
  });
});

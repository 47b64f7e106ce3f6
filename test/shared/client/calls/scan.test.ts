import { describe, expect, test } from "vitest";
import type { ScanOptions } from "../../../../shared/client/calls/scan.ts";
import { createClient } from "../../../../shared/client/client.ts";
import { createHandler } from "../../../../shared/http/handler.ts";
import { SoloNode } from "../../http/kv/support.ts";
import { del, put } from "../../store/support.ts";

const numbered = (count: number) =>
  Array.from({ length: count }, (_, at) => `p/${String(at).padStart(4, "0")}`);

/** A client of one node. From request number `pagesUpTo` on, the node ignores the parameters of pages. */
function clientOf(keys: readonly string[], pagesUpTo = Number.POSITIVE_INFINITY) {
  const solo = new SoloNode();
  solo.bench.operations(["o", ...keys, "q"].map((key) => put(key, key)));
  const handler = createHandler(solo.api, solo.bench.store);
  const queries: URLSearchParams[] = [];
  const client = createClient({
    nodes: ["http://127.0.0.1:8000"],
    fetch: (request) => {
      const hasPages = queries.push(new URL(request.url).searchParams) <= pagesUpTo;
      return handler(new Request(hasPages ? request.url : request.url.replaceAll("&page-", "&unknown-")));
    },
  });
  const scanned = async (options?: ScanOptions, prefix = "p/"): Promise<string[]> => {
    const found: string[] = [];
    for await (const entry of client.scan(prefix, options)) found.push(entry.text());
    return found;
  };
  return { solo, client, queries, scanned };
}

describe.each([
  ["with pages", Number.POSITIVE_INFINITY],
  ["without pages", 0],
])("at a node %s", (_name, pagesUpTo) => {
  const long = `p/${"b".repeat(510)}`;
  const keys = ["p/", "p/\0", "p/a &+#", long, "p/\uffff", "p/😀", "p/😁"];

  test.each([...keys, "", "a", "z", "p/c", long + "😀".repeat(50_000)].map((after) => ({ after })))(
    "after %# is exclusive in both directions, in byte order",
    async ({ after }) => {
      const { scanned } = clientOf(keys, pagesUpTo);
      const order = (key: string) => Buffer.compare(Buffer.from(key), Buffer.from(after));
      const before = keys.filter((key) => order(key) < 0).reverse();
      expect(await scanned({ after })).toEqual(keys.filter((key) => order(key) > 0));
      expect(await scanned({ after, reverse: true })).toEqual(before);
      expect(await scanned({ after, reverse: true, limit: 2 })).toEqual(before.slice(0, 2));
    },
  );

  test("an empty prefix, and a limit of 0, give nothing", async () => {
    const { scanned } = clientOf(keys, pagesUpTo);
    expect([await scanned({}, "none/"), await scanned({ limit: 0 })]).toEqual([[], []]);
  });
});

test("a page is fetched when the loop reaches it, and has no more rows than the limit needs", async () => {
  const { client, queries } = clientOf(numbered(1500));
  const entries = client.scan("p/", { limit: 1010, stale: true, timeoutMs: 700 });
  expect(queries).toEqual([]);
  for (let at = 0; at < 1000; at++) await entries.next();
  expect(queries).toHaveLength(1);
  for await (const { key } of entries) expect(key).toMatch(/^p\/100/);
  expect(queries.map((query) => [query.get("page-size"), query.has("stale")])).toEqual([
    ["1000", true],
    ["10", true],
  ]);
});

test("`timeoutMs` counts for each page", { tags: "long" }, async () => {
  const { client } = clientOf(numbered(1001));
  const entries = client.scan("p/", { timeoutMs: 1000 });
  for (let at = 0; at < 1000; at++) await entries.next();
  await new Promise((resolve) => setTimeout(resolve, 1100));
  expect((await entries.next()).value?.key).toBe("p/1000");
  const silent = createClient({
    nodes: ["http://127.0.0.1:8000"],
    fetch: () => new Promise(() => undefined),
  });
  await expect(silent.scan("", { timeoutMs: 20 }).next()).rejects.toMatchObject({ status: 503 });
});

test.for([0, 1])("a whole list that comes after %i pages is fetched once", async (pages) => {
  const { scanned, queries } = clientOf(numbered(2100), pages);
  expect(await scanned({ reverse: true })).toEqual(numbered(2100).reverse());
  expect(queries).toHaveLength(pages + 1);
});

test("a key that exists throughout comes once, while keys around it come and go", async () => {
  const { solo, scanned } = clientOf(numbered(1500));
  const changes = [
    [put("p/0", "")],
    [del("p/0998"), del("p/0"), put("p/0500", "again"), put("p/new", "new")],
  ];
  solo.beforeRead = () => void solo.bench.operations(changes.shift()!);
  expect(await scanned()).toEqual(["", ...numbered(1500), "new"]);
});

test("an abort ends a scan within a page", async () => {
  const abort = new AbortController();
  const entries = clientOf(numbered(3)).client.scan("p/", { signal: abort.signal });
  await entries.next();
  abort.abort(new Error("enough"));
  await expect(entries.next()).rejects.toThrow("enough");
});

test.each([
  [{ limit: -1 }, "bad-limit"],
  [{ limit: 1.5 }, "bad-limit"],
  [{ after: "\ud800" }, "bad-key"],
  [{ after: 5 as never }, "bad-key"],
  [{ timeoutMs: 0 }, "bad-timeout"],
])("%j is refused before a request", async (options, code) => {
  const { scanned, queries } = clientOf([]);
  await expect(scanned(options)).rejects.toMatchObject({ code });
  expect(queries).toEqual([]);
});

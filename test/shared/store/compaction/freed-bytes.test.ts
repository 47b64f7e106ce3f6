import { expect, test } from "vitest";
import { Bench, del, put } from "../support.ts";

/** The node uses `freedBytes` to decide when to compact, so a rolled-back entry must not change that count. */

const LARGE = new Uint8Array(100_000);
const MISMATCH = put("other", "x", { cas: 99 });

const freedBy = (bench: Bench) => bench.store.reclaimer!.freedBytes;

test("the deletes of a rolled-back batch do not count as freed bytes", () => {
  const bench = new Bench();
  bench.operations([put("large", LARGE)]);
  expect(bench.operations([del("large"), MISMATCH], true)).toMatchObject({ ok: false });
  expect(freedBy(bench)).toBe(0);
});

test("the puts of a rolled-back batch do not reduce the freed bytes of an earlier delete", () => {
  const bench = new Bench();
  bench.operations([put("large", LARGE)]);
  bench.operations([del("large")]);
  const freed = freedBy(bench);
  expect(freed).toBeGreaterThan(LARGE.length);
  expect(bench.operations([put("new", LARGE), MISMATCH], true)).toMatchObject({ ok: false });
  expect(freedBy(bench)).toBe(freed);
});

test("a key deleted by prefix counts towards the freed bytes, even if a rolled-back batch touched the key first", () => {
  const bench = new Bench({ deletedKeys: 1 }).atClusterVersion(2);
  bench.operations([put("dir/a", "1"), put("dir/b", LARGE)]);
  bench.operations([del("dir/", { recurse: true })]);
  expect(bench.operations([put("dir/b", "2"), MISMATCH], true)).toMatchObject({ ok: false });
  const steps = bench.store.reclaimer!.release();
  bench.flush();
  while (!bench.storage.transactionSync(() => steps.next()).done);
  expect(freedBy(bench)).toBeGreaterThan(LARGE.length);
  expect(freedBy(bench)).toBeLessThan(2 * LARGE.length);
});

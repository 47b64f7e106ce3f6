import { expect, test, vi } from "vitest";
import { TEXT_SCHEMA } from "../../../../shared/storage/entry.ts";
import type { Operation } from "../../../../shared/store/commands/operations.ts";
import { encodeOperations, OPERATIONS_SCHEMA } from "../../../../shared/store/commands/operations.ts";
import { KeyValueStore } from "../../../../shared/store/key-value-store.ts";
import { del, put, utf8 } from "../support.ts";

const store = new KeyValueStore();
const described = (...operations: Operation[]): string =>
  store.describe(OPERATIONS_SCHEMA, encodeOperations({ atomic: false, operations }));

test("`describe` returns a text command unchanged", () => {
  expect(store.describe(TEXT_SCHEMA, utf8("set ö  = \ufeff5"))).toBe("set ö  = \ufeff5");
});

test("`describe` summarises operations as PUT, DELETE or BATCH", () => {
  expect(described(put("dir/ö", new Uint8Array(256), { flags: 3, cas: 0 }))).toBe("PUT dir/ö (256 bytes)");
  expect(described(del("dir/ö", { cas: 4 }))).toBe("DELETE dir/ö");
  expect(described(del("dir/", { recurse: true }))).toBe("DELETE dir/ (recurse)");
  expect(described(put("a", ""), del("b"), put("c", ""))).toBe("BATCH 3 operations");
});

test("`describe` decodes at most one key of a batch", () => {
  const puts = Array.from({ length: 100 }, (_, at) => put(`key${at}`, ""));
  using decodes = vi.spyOn(String, "fromCharCode");
  const text = described(...puts);
  expect(decodes.mock.calls.length).toBeLessThanOrEqual(1);
  expect(text).toBe("BATCH 100 operations");
});

test("`describe` marks a batch whose last key is truncated or not UTF-8", () => {
  const bytes = encodeOperations({ atomic: false, operations: [del("a"), del("bc")] });
  expect(store.describe(OPERATIONS_SCHEMA, bytes.subarray(0, -1))).toBe("MALFORMED (8 bytes)");
  for (const at of [-2, -1])
    expect(store.describe(OPERATIONS_SCHEMA, bytes.with(at, 0x80))).toBe("MALFORMED (9 bytes)");
});

test("`describe` marks malformed bytes and unknown schemas", () => {
  expect(store.describe(OPERATIONS_SCHEMA, utf8("garbage"))).toBe("MALFORMED (7 bytes)");
  expect(store.describe(TEXT_SCHEMA, Uint8Array.of(0x53, 0xff))).toBe("S\ufffd");
  expect(store.describe(99, utf8("x"))).toBe("SCHEMA 99 (1 bytes)");
});

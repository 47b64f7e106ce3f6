import { expect, test } from "vitest";
import { CLUSTER_VERSION_WITH_EXPIRY } from "../../../../shared/raft/cluster-version.ts";
import { TEXT_SCHEMA } from "../../../../shared/storage/entry.ts";
import type { Expiry } from "../../../../shared/store/commands/operation-rules.ts";
import type { Operation } from "../../../../shared/store/commands/operations.ts";
import { encodeOperations, OPERATIONS_SCHEMA } from "../../../../shared/store/commands/operations.ts";
import { decodeOperations } from "../../../../shared/store/commands/placed-operations.ts";
import { Bench, commandEntry, del, put, utf8 } from "../support.ts";
import { expiring, expiryBench, hookOf, START } from "./support.ts";

const encode = (...operations: Operation[]) => encodeOperations({ atomic: false, operations });
const levelOf = (bytes: Uint8Array) => new Bench().store.levelOf(OPERATIONS_SCHEMA, bytes);

test("the bytes of an expiring put are fixed, and a plain put has the bytes and the cluster version of earlier releases", () => {
  expect([...encode(expiring("a", { inMs: 1000 }))]).toEqual([0x20, 1, 0x41, 1, 97, 0, 1, 118, 0xe8, 7]);
  expect([...encode(expiring("a", { atMs: 2 ** 42 }, { cas: 5 }))]).toEqual([
    ...[0x20, 1, 0x91, 1, 97, 5, 0, 1, 118],
    ...[0x80, 0x80, 0x80, 0x80, 0x80, 0x80, 1],
  ]);
  const plain = encode({ ...expiring("a", { inMs: 1000 }), expiry: undefined });
  expect([...plain]).toEqual([0, 1, 1, 1, 97, 0, 1, 118]);
  expect(levelOf(plain)).toBe(1);
});

test("a batch with durations, moments, wide flags and other operations is decoded as it was encoded", () => {
  const wide = { ...expiring("c", { atMs: START }), flags: 0, exactFlags: "18446744073709551615" };
  const bytes = encode(put("a", "1"), expiring("b", { inMs: 5000 }, { cas: 0 }), del("a"), wide);
  const { operations } = decodeOperations(bytes);
  expect(operations.map((one) => one.type === "put" && one.expiry)).toEqual([
    undefined,
    { inMs: 5000 },
    false,
    { atMs: START },
  ]);
  expect(encode(...operations)).toEqual(bytes);
  expect(levelOf(bytes)).toBe(CLUSTER_VERSION_WITH_EXPIRY);
});

test.for<unknown>([
  { inMs: 999 },
  { inMs: 315_360_000_001 },
  { inMs: Number.NaN },
  { inMs: "5000" },
  { atMs: 1_577_836_799_999 },
  { atMs: START + 0.5 },
  { atMs: 8.64e15 + 1 },
  { inMs: 5000, atMs: START },
  {},
  null,
  5000,
])("the expiry %j is refused", (expiry) => {
  expect(() => encode(put("a", ""), expiring("b", expiry as Expiry))).toThrow(
    expect.objectContaining({ code: "bad-expiry", status: 400, details: { operation: 1 } }),
  );
});

test("an expiring value has at most 750,000 bytes", () => {
  const ofSize = (value: Uint8Array | string) => () =>
    encodeOperations({
      atomic: false,
      operations: [{ ...expiring("a", { inMs: 1000 }), value } as Operation],
    });
  expect(ofSize(new Uint8Array(750_000))).not.toThrow();
  for (const value of [new Uint8Array(750_001), "ü".repeat(375_001)])
    expect(ofSize(value)).toThrow(expect.objectContaining({ code: "value-too-large", status: 413 }));
});

test.for([
  ["a duration of 1 ms", [0x20, 1, 0x41, 1, 97, 0, 0, 1]],
  ["a moment in 1970", [0x20, 1, 0x81, 1, 97, 0, 0, 0xe8, 7]],
  ["both a duration and a moment", [0x20, 1, 0xc1, 1, 97, 0, 0, 0xe8, 7]],
  ["a delete that expires", [0x20, 1, 0x42, 1, 97, 0xe8, 7]],
  ["an expiry without the batch's bit", [0, 1, 0x41, 1, 97, 0, 0, 0xe8, 7]],
  ["the batch's bit without an expiry", [0x20, 1, 1, 1, 97, 0, 0]],
  ["a missing duration", [0x20, 1, 0x41, 1, 97, 0, 0]],
  ["a key that is not UTF-8", [0x20, 1, 0x41, 1, 0xff, 0, 0, 0xe8, 7]],
  ["a text", [...utf8("some text")]],
] as const)("bytes with %s are refused, and do not raise the cluster version", ([, numbers]) => {
  const bytes = Uint8Array.from(numbers);
  const bench = expiryBench();
  expect(levelOf(bytes)).toBeLessThan(CLUSTER_VERSION_WITH_EXPIRY);
  expect(hookOf(bench).firstIn(commandEntry(1, OPERATIONS_SCHEMA, bytes))).toBeNull();
  expect(bench.execute({ schema: OPERATIONS_SCHEMA, bytes })).toMatchObject({ status: 400 });
  expect(bench.store.list("")).toEqual([]);
});

test("below cluster version 8 the whole batch is refused", () => {
  const bench = new Bench().atClusterVersion(6);
  expect(bench.operations([put("a", "1"), expiring("b", { inMs: 1000 })])).toMatchObject({ status: 400 });
  expect(bench.store.list("")).toEqual([]);
});

test("firstIn names the earliest moment of an entry that is not applied", () => {
  const { firstIn } = hookOf(expiryBench());
  const bytes = encode(put("a", ""), expiring("b", { atMs: START + 9000 }), expiring("c", { inMs: 2000 }));
  expect(firstIn(commandEntry(1, OPERATIONS_SCHEMA, bytes, START))).toBe(START + 2000);
  expect(firstIn(commandEntry(1, OPERATIONS_SCHEMA, encode(put("a", "")), START))).toBeNull();
  expect(firstIn(commandEntry(1, TEXT_SCHEMA, bytes, START))).toBeNull();
});

import { expect, test } from "vitest";
import type { LogEntry } from "../../../../shared/storage/entry.ts";
import { TEXT_SCHEMA } from "../../../../shared/storage/entry.ts";
import type { Operation } from "../../../../shared/store/commands/operations.ts";
import { encodeOperations, OPERATIONS_SCHEMA } from "../../../../shared/store/commands/operations.ts";
import { TouchedKeys } from "../../../../shared/store/commands/touched-keys.ts";
import { commandEntry, utf8 } from "../support.ts";

const say = (index: number, text: string) => commandEntry(index, TEXT_SCHEMA, utf8(text));
const batch = (index: number, ...operations: readonly Operation[]): LogEntry =>
  commandEntry(index, OPERATIONS_SCHEMA, encodeOperations({ atomic: false, operations }));
const put = (key: string): Operation => ({ type: "put", key, value: utf8("v"), flags: 0, cas: null });
const remove = (key: string, recurse: boolean): Operation => ({ type: "delete", key, recurse, cas: null });

test("TouchedKeys reports the newest command that may change a key", () => {
  const touched = new TouchedKeys([
    say(3, "SET a=1"),
    say(4, "CAS b 1 2"),
    say(5, "DEL c"),
    say(6, "GET d"),
    batch(7, put("a"), put("e/1"), remove("f", false)),
  ]);
  const last = Object.fromEntries([..."abcdefg"].map((key) => [key, touched.lastTo(key)]));
  expect(last).toEqual({ a: 7, b: 4, c: 5, d: 0, e: 0, f: 7, g: 0 });
  expect(touched.lastTo("e/1")).toBe(7);
});

test("TouchedKeys reports the newest command that may change a key under a prefix", () => {
  const touched = new TouchedKeys([batch(3, put("a/1")), batch(4, put("b"))]);
  expect(["", "a", "a/", "a/1", "a/12", "b", "c"].map((prefix) => touched.lastUnder(prefix))).toEqual([
    4, 3, 3, 3, 0, 4, 0,
  ]);
});

test("a recursive delete touches the keys under its prefix, and every prefix that overlaps it", () => {
  const touched = new TouchedKeys([batch(3, remove("a/b", true))]);
  expect(["a/b", "a/bc", "a/", "b"].map((key) => touched.lastTo(key))).toEqual([3, 3, 0, 0]);
  expect(["", "a/", "a/b", "a/b/c", "a/c", "b"].map((prefix) => touched.lastUnder(prefix))).toEqual([
    3, 3, 3, 3, 0, 0,
  ]);
});

test("a malformed command touches no key, and a command of an unknown schema touches every key", () => {
  const unreadable = [say(3, "SET"), commandEntry(4, OPERATIONS_SCHEMA, utf8("x"))];
  expect(new TouchedKeys(unreadable).lastUnder("")).toBe(0);
  expect(new TouchedKeys([commandEntry(5, 99, utf8("x"))]).lastTo("a")).toBe(5);
});

import { expect, test } from "vitest";
import { ETCD_CALLS, statusOf } from "../../bench/systems/etcd-calls.ts";
import { bytesField, fieldsOf } from "../../bench/systems/protobuf.ts";

const hex = (text: string) => Buffer.from(text.replaceAll(" ", ""), "hex");

test("a field is its tag, its length and its bytes", () => {
  expect(bytesField(2, "testing")).toEqual(hex("12 07 74657374696e67"));
  expect(bytesField(16, Buffer.alloc(300)).subarray(0, 4)).toEqual(hex("8201 ac02"));
  expect(bytesField(1, "é")).toEqual(hex("0a 02 c3a9"));
});

test("numbers keep all 64 bits, and fields of a fixed size are stepped over", () => {
  const fields = fieldsOf(hex("08 9601  11 0102030405060708  1d 01020304  20 ffffffffffffffffff01"));
  expect([fields.get(1), fields.get(4)]).toEqual([150n, 2n ** 64n - 1n]);
});

test.each([
  ["08 96", /cut short/],
  ["12 07 7465", /cut short/],
  ["0b", /wire type 3/],
])("the damaged message %s is refused", (bytes, problem) => {
  expect(() => fieldsOf(hex(bytes))).toThrow(problem);
});

test("etcd's put, read and transaction", () => {
  const put = { key: "k", value: "v" };
  expect(ETCD_CALLS.put(put).message).toEqual(hex("0a016b 120176"));
  expect(ETCD_CALLS.read("k").message).toEqual(hex("0a016b"));
  expect(ETCD_CALLS.batch([put, put]).message).toEqual(hex("1208 1206 0a016b 120176".repeat(2)));
});

test("etcd's status, with and without a leader", () => {
  const header = "0a04 0807 1009";
  expect(statusOf(hex(`${header} 1201 33 2005 28ac02 3002`))).toEqual({
    member: 9n,
    leader: 5n,
    index: 300,
    term: 2,
  });
  expect(statusOf(hex(header))).toEqual({ member: 9n, leader: 0n, index: 0, term: 0 });
});

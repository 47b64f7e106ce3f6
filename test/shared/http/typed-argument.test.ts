import { expect, test } from "vitest";
import { parseTypedArgument } from "../../../shared/http/object/typed-argument.ts";

const doubling = JSON.stringify([
  [],
  ...Array.from({ length: 60 }, (_, at) => [{ $same: at + 1 }, { $same: at + 1 }]),
]);

const repeated = (item: unknown) => JSON.stringify([Array(300).fill(item), ...Array(500).fill({ $same: 1 })]);

test.each([
  ["a prototype", '{"__proto__":{"admin":true}}', "malformed"],
  ["shared long numbers", repeated(Math.PI), "too large"],
  ["shared dates", repeated({ $date: 2e12 }), "too large"],
  ["shared control characters", repeated("\0\0"), "too large"],
  ["a map without an array", '{"$map":{"length":4}}', "malformed"],
  ["a reference that is no number", '{"$same":"length"}', "malformed"],
  ["a cycle", '[{"$same":0}]', "contains itself"],
  ["shared objects that double sixty times", doubling, "too large"],
])("an argument with %s is refused", (_, text, message) => {
  expect(() => parseTypedArgument("book", text)).toThrow(message);
});

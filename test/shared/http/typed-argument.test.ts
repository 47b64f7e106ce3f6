import { expect, test } from "vitest";
import { parseTypedArgument } from "../../../shared/http/object/typed-argument.ts";

const doubling = JSON.stringify([
  [],
  ...Array.from({ length: 60 }, (_, at) => [{ $same: at + 1 }, { $same: at + 1 }]),
]);

const repeated = (item: unknown) => JSON.stringify([Array(300).fill(item), ...Array(500).fill({ $same: 1 })]);

test.each([
  ["a `__proto__` field", '{"__proto__":{"admin":true}}', "malformed"],
  ["references that expand to too many long numbers", repeated(Math.PI), "too large"],
  ["references that expand to too many dates", repeated({ $date: 2e12 }), "too large"],
  ["references that expand to too many control characters", repeated("\0\0"), "too large"],
  ["a map without an array", '{"$map":{"length":4}}', "malformed"],
  ["a reference that is not a number", '{"$same":"length"}', "malformed"],
  ["a cycle", '[{"$same":0}]', "contains itself"],
  ["references that double its size sixty times", doubling, "too large"],
])("`parseTypedArgument` rejects a command argument with %s", (_, text, message) => {
  expect(() => parseTypedArgument("book", text)).toThrow(message);
});

import { expect, test } from "vitest";
import { parseTypedArgument } from "../../../shared/http/object/typed-argument.ts";
import { stateToText } from "../../../shared/util/state-text.ts";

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
  ["a field twice", '{"who":"ann","who":"bob"}', "duplicate field"],
  ["a field twice, once with a JSON escape", '{"who":"ann","wh\\u006f":"bob"}', "duplicate field"],
  ["a field twice, once with `$$`", '{"who":"ann","$$who":"bob"}', "duplicate field"],
  ["a field twice, first with `$$`", '{"\\u0024$who":"bob","who":"ann"}', "duplicate field"],
  [
    "a field twice in a nested object",
    '[{"$set":[{"$bare":{"who":"ann","$$who":"bob"}}]}]',
    "duplicate field",
  ],
  ["a field with a dollar sign twice", '{"a":1,"$who":"ann","$$$who":"bob"}', "duplicate field"],
  ["a field after `$bare`", '{"$bare":{"who":"bob"},"who":"ann"}', "next to a tag"],
  ["a field before `$bare`", '{"who":"ann","$bare":{"who":"bob"}}', "next to a tag"],
  ["a field after `$undefined`", '{"$undefined":true,"who":"ann"}', "next to a tag"],
  ["a `__proto__` field with a JSON escape", '{"\\u005f_proto__":{"who":"bob"}}', "malformed"],
  ["a cycle", '[{"$same":0}]', "contains itself"],
  ["references that double its size sixty times", doubling, "too large"],
])("`parseTypedArgument` rejects a command argument with %s", (_, text, message) => {
  expect(() => parseTypedArgument("book", text)).toThrow(message);
});

test("`parseTypedArgument` accepts what a client writes for names and texts that look like its syntax", () => {
  const argument = {
    ...JSON.parse('{"__proto__":{"who":"cy"}}'),
    who: 'a":\\',
    $who: null,
    $$who: [{ who: ":" }, { who: undefined }],
    $bare: new Map([["a:", { $date: new Date(5), "": new Uint8Array([1]) }]]),
  };
  expect(parseTypedArgument("book", [...stateToText(argument)].join(""))).toEqual(argument);
});

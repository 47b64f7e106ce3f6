import * as fc from "fast-check";
import { expect, test } from "vitest";
import { jsonFault } from "../../../shared/util/json-fault.ts";

test.each([
  ['{"a":1,}', 7],
  ['{"a":tru}', 8],
  ['{"a":1} x', 8],
  ['{"a":"b', 7],
  ['["\\u12x4"]', 6],
  ["[1.e3]", 3],
  ["[01]", 2],
  ["[}", 1],
])("the JSON syntax error in %s is reported at position %i", (text, position) => {
  expect(jsonFault(text).position).toBe(position);
});

test("a megabyte of brackets or escapes does not overflow the stack", { tags: "long" }, () => {
  expect(jsonFault("[".repeat(1e6)).position).toBe(1e6);
  expect(jsonFault(`"${"\\n".repeat(5e5)}`).position).toBe(1e6 + 1);
});

test("the reported error position matches that of `JSON.parse`, if `JSON.parse` gives one", {
  tags: "long",
}, async () => {
  const damaged = fc
    .tuple(fc.json(), fc.nat(), fc.constantFrom("", ...'"\\,:]}[{x.e-0 \n'))
    .map(([text, at, put]) => text.slice(0, at % text.length) + put + text.slice((at % text.length) + 1));
  const agrees = (text: string) => {
    const position = /position (\d+)/.exec(parseError(text))?.[1];
    fc.pre(position !== undefined);
    expect(jsonFault(text).position).toBe(Number(position));
  };
  await fc.assert(fc.property(damaged, agrees), { numRuns: 1000 });
});

function parseError(text: string): string {
  try {
    JSON.parse(text);
    return "";
  } catch (error) {
    return String(error);
  }
}

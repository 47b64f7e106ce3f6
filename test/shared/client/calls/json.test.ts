import { inspect } from "node:util";
import { runInNewContext } from "node:vm";
import { expect, expectTypeOf, test } from "vitest";
import { z } from "zod";
import { Entry } from "../../../../shared/client/calls/entry.ts";
import { jsonText } from "../../../../shared/client/calls/json-text.ts";

const FIELDS = { key: "k", createIndex: 2, modifyIndex: 3, session: null, lockIndex: 0 };
const entryOf = (value: string | number[]) =>
  new Entry({ ...FIELDS, exactFlags: 0n, value: new Uint8Array(Buffer.from(value as string)) });

const cycle: unknown[] = [];
cycle.push(cycle);

test.each([
  [new Map([[1, 2]]), "it is of type Map"],
  [{ a: { tags: new Set() } }, '"tags" is of type Set'],
  [{ n: Number.NaN }, '"n" is NaN'],
  [[Number.POSITIVE_INFINITY], "Infinity"],
  [[undefined], "of type undefined"],
  [undefined, "call delete"],
  [{ n: 1n }, "of type bigint"],
  [{ run() {} }, "of type function"],
  [Symbol(), "of type symbol"],
  [Buffer.of(1), "of type Buffer"],
  [Uint8Array.of(1), "of type Uint8Array"],
  [new (class User {})(), "of type User"],
  [Promise.resolve(), "of type Promise"],
  [new Date(Number.NaN), "an invalid Date"],
  [{ toJSON: () => undefined }, "toJSON"],
  [cycle, "circular"],
])("putJson refuses value %#, and names the cause", (value, cause) => {
  expect(() => jsonText(value)).toThrow(
    expect.objectContaining({ code: "bad-value", outcome: "none", message: expect.stringContaining(cause) }),
  );
});

test.each([
  [null, "null"],
  ["\ud800", '"\\ud800"'],
  [{ a: undefined, b: [0, false, null] }, '{"b":[0,false,null]}'],
  [Object.create(null), "{}"],
  [runInNewContext("({ a: [1] })"), '{"a":[1]}'],
  [new Date(0), '"1970-01-01T00:00:00.000Z"'],
])("putJson accepts value %#", (value, text) => {
  expect(jsonText(value)).toBe(text);
});

test("json returns the schema's output, with its type", () => {
  const value = entryOf('{"n":"5"}').json(z.object({ n: z.string().transform(Number) }));
  expectTypeOf(value).toEqualTypeOf<{ n: number }>();
  expect(value).toEqual({ n: 5 });
  expectTypeOf(entryOf("1").json<number>()).toEqualTypeOf<number>();
});

test("json names the key and the place of a mismatch", () => {
  expect(() => entryOf('{"a":[1]}').json(z.object({ a: z.array(z.string()) }))).toThrow(
    expect.objectContaining({
      code: "schema-mismatch",
      message: expect.stringContaining('the value of "k" is invalid at a.0: '),
      details: { issues: [{ message: expect.any(String), path: ["a", 0] }] },
    }),
  );
});

test.each([
  z.number().refine(async () => true),
  { "~standard": { validate: () => Promise.reject(new Error("late")) } },
  null,
  JSON.parse,
])("json refuses schema %#", (schema) => {
  expect(() => entryOf("1").json(schema as never)).toThrow(expect.objectContaining({ code: "bad-schema" }));
});

test("an entry shows UTF-8 as text, and loses no other value", () => {
  expect(JSON.parse(JSON.stringify(entryOf("grüß")))).toEqual({ ...FIELDS, flags: 0, value: "grüß" });
  expect(inspect([entryOf("grüß")])).toContain("value: 'grüß'");
  expect(JSON.stringify(entryOf([0, 255]))).toContain('"value":{"base64":"AP8="}');
  expect(inspect(entryOf([0, 255]))).toContain("[ 0, 255 ]");
});

import * as fc from "fast-check";
import { expect, onTestFinished, test, vi } from "vitest";
import { outcomeToText } from "../../../../shared/replica/dedup/call-results.ts";
import { stateToText } from "../../../../shared/util/state-text.ts";
import { StateWriter } from "../../../../shared/util/state-writer.ts";

const outcome = (result: unknown) => ({ index: 3, ordinal: 1, term: 2, schema: 2, result });

test("a put's result is serialised on a fast path that skips `StateWriter` but still enforces the size limit", () => {
  const write = vi.spyOn(StateWriter.prototype, "write");
  onTestFinished(() => write.mockRestore());
  const put = outcome({ ok: true, results: [{ ok: true, ModifyIndex: 3 }] });
  expect(outcomeToText(put, 256)).toBe(JSON.stringify(put));
  expect(outcomeToText(put, 20)).toBeNull();
  expect(write).not.toHaveBeenCalled();
});

test("a batch's result takes the fast path too, although its operations share objects", () => {
  const [done, absent] = [
    { ok: true, ModifyIndex: 3 },
    { ok: true, ModifyIndex: 0 },
  ];
  const batch = outcome({ ok: true, results: [...Array(60).fill(done), absent, absent, done, absent] });
  const expected = [...stateToText(batch, true)].join("");
  const write = vi.spyOn(StateWriter.prototype, "write");
  onTestFinished(() => write.mockRestore());
  expect(outcomeToText(batch, 1000)).toBe(expected);
  expect(write).not.toHaveBeenCalled();
});

test("`outcomeToText` produces the same text as StateWriter for any result", async () => {
  const twice = {};
  const cycle: unknown[] = [null, null];
  cycle.push(cycle, cycle, { twice }, twice, twice);
  const odd = [
    cycle,
    [0, -0],
    -0,
    Number.NaN,
    [undefined],
    [twice, twice],
    { $date: 1 },
    JSON.parse('{"__proto__":1}'),
  ];
  const results = fc.anything({ withBigInt: true, withDate: true, withMap: true, withNullPrototype: true });
  const isSame = (result: unknown) =>
    outcomeToText(outcome(result), 1e9) === [...stateToText(outcome(result), true)].join("");
  await fc.assert(fc.property(results, isSame), { examples: odd.map((one): [unknown] => [one]) });
});

test.each([
  ["a getter", Object.defineProperty({}, "a", { enumerable: true, get: () => 1 })],
  ["a symbol key", { [Symbol("a")]: 1 }],
  ["an array with a named property", Object.assign([1], { a: 1 })],
  ["a sparse array", Object.assign(new Array(1), { a: 1 })],
  ["a class instance", new Error("a")],
])("a command's result is not stored for retries if it contains %s", (_what, result) => {
  expect(outcomeToText(outcome(result), 256)).toBeNull();
});

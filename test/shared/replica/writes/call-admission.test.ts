import { expect, test } from "vitest";
import { AppliedCalls } from "../../../../shared/replica/dedup/applied-calls.ts";
import { callRefusal } from "../../../../shared/replica/writes/call-admission.ts";
import type { LogEntry } from "../../../../shared/storage/entry.ts";

const NOW = 1_000_000;
const DAY_MS = 86_400_000;

function withCalls(untils: readonly number[]): AppliedCalls {
  const calls = new AppliedCalls();
  untils.forEach((until, index) => {
    calls.add(
      { id: `${index}`, until },
      { index, ordinal: index, term: 1, data: { time: NOW } } as LogEntry,
      "OK",
    );
  });
  return calls;
}

const codeOf = (until: number, calls: Parameters<typeof callRefusal>[1], current = NOW) =>
  callRefusal({ id: "new", until }, calls, { applied: NOW, current })?.code;

test("an idempotency key's expiry is checked against the timestamp of the applied log, not against the wall clock", () => {
  expect(codeOf(NOW - 1, withCalls([]))).toBe("call-expired");
  expect(codeOf(NOW, withCalls([]), NOW + DAY_MS)).toBeUndefined();
});

test("idempotency keys that expire far in the future are limited in number, so they never crowd out other requests", () => {
  expect(codeOf(NOW + DAY_MS, withCalls(Array(999).fill(NOW + DAY_MS)))).toBeUndefined();
  const crowded = withCalls(Array(1000).fill(NOW + DAY_MS));
  expect([codeOf(NOW + DAY_MS, crowded), codeOf(NOW + 15_000, crowded)]).toEqual([
    "call-too-early",
    undefined,
  ]);
});

test("a call with a far-future expiry does not delay the expiry of other idempotency keys", () => {
  const calls = withCalls([NOW + 1, NOW + DAY_MS, NOW + 2]);
  calls.takeChanges(NOW + 3, 0);
  expect(["0", "1", "2"].map((id) => calls.indexOf(id))).toEqual([undefined, 1, undefined]);
});

test("a full table of idempotency keys rejects calls until its ids expire, even if no entry is applied meanwhile", () => {
  const full = { size: 1_000_000, countBeyond: (time: number) => (time <= NOW ? 1_000_000 : 0) };
  expect([codeOf(NOW + 9000, full), codeOf(NOW + 9000, full, NOW + 1)]).toEqual(["overloaded", undefined]);
});

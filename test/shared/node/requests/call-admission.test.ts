import { expect, test } from "vitest";
import { AppliedCalls } from "../../../../shared/node/dedup/applied-calls.ts";
import { callRefusal } from "../../../../shared/node/requests/call-admission.ts";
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

test("only the applied log's time makes a call expire without an entry", () => {
  expect(codeOf(NOW - 1, withCalls([]))).toBe("call-expired");
  expect(codeOf(NOW, withCalls([]), NOW + DAY_MS)).toBeUndefined();
});

test("calls that are dated far ahead are bounded, and never crowd others out", () => {
  expect(codeOf(NOW + DAY_MS, withCalls(Array(999).fill(NOW + DAY_MS)))).toBeUndefined();
  const crowded = withCalls(Array(1000).fill(NOW + DAY_MS));
  expect([codeOf(NOW + DAY_MS, crowded), codeOf(NOW + 15_000, crowded)]).toEqual([
    "call-too-early",
    undefined,
  ]);
});

test("a call that is dated far ahead keeps no other id alive", () => {
  const calls = withCalls([NOW + 1, NOW + DAY_MS, NOW + 2]);
  calls.takeChanges(NOW + 3, 0);
  expect(["0", "1", "2"].map((id) => calls.indexOf(id))).toEqual([undefined, 1, undefined]);
});

test("a full table refuses calls until its ids have expired, also if no entry has been applied since", () => {
  const full = { size: 500_000, countBeyond: (time: number) => (time <= NOW ? 500_000 : 0) };
  expect([codeOf(NOW + 9000, full), codeOf(NOW + 9000, full, NOW + 1)]).toEqual(["overloaded", undefined]);
});

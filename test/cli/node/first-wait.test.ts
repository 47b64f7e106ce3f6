import { afterEach, expect, test, vi } from "vitest";
import { explainFirstWait } from "../../../cli/node/membership-advice.ts";

afterEach(() => void vi.useRealTimers());

test.for<[string[], string[]]>([
  [[], ["Waiting to form a cluster with http://b, http://c"]],
  [["resumed"], []],
  [["follows"], []],
  [["candidate"], []],
])("a new node that is alone for a second says what it waits for, unless it logs %j", ([later, expected]) => {
  vi.useFakeTimers();
  const lines: string[] = [];
  const listen = explainFirstWait(
    { peers: [{ address: "http://b" }, { address: "http://c" }] } as never,
    (line) => lines.push(line),
  );
  for (const type of ["started", ...later]) listen({ type } as never);
  vi.advanceTimersByTime(1000);
  expect(lines).toEqual(expected);
});

import { expect, test, vi } from "vitest";
import { sleep } from "../../../shared/client/deadline.ts";
import { breathe, failure, scripted, silent, success, useVirtualTimeInEachTest, written } from "./support.ts";

useVirtualTimeInEachTest();

/** Simulates a blocked event loop: the clock jumps, and then all overdue timers fire before any socket is read. */
function block(ms: number, overdueMs: number): void {
  const now = vi.spyOn(performance, "now").mockReturnValue(performance.now() + ms);
  vi.advanceTimersByTime(overdueMs);
  now.mockRestore();
}

test("a response that arrived while the event loop was blocked beats the timeout", async () => {
  const response = Promise.withResolvers<Response>();
  const put = scripted(() => response.promise, { timeoutMs: 600 }).client.put("x", "5");
  await breathe();
  block(700, 600);
  response.resolve(written(7));
  expect(await success(put)).toMatchObject({ modifyIndex: 7 });
});

test("without a response, the call ends at most 100 ms later", async () => {
  const get = scripted(silent, { timeoutMs: 600 }).client.get("x");
  await breathe();
  block(5_000, 600);
  expect(await failure(get)).toMatchObject({ code: "timeout" });
  expect(performance.now()).toBe(700);
});

test("a sleep, which is what fires a lock's `lost`, gets no extra time", async () => {
  const slept = sleep(600, new AbortController().signal);
  block(700, 600);
  await success(slept);
  expect(performance.now()).toBe(600);
});

import { expect, test, vi } from "vitest";
import { RenewalQueue } from "../../../../shared/client/session/renewal-queue.ts";
import { useVirtualTimeInEachTest } from "../support.ts";

useVirtualTimeInEachTest();

/** Starts 5,000 renewals that never end. `compute` blocks the event loop: the clock advances, but no timer fires. */
function flooded() {
  const queue = new RenewalQueue();
  const now = performance.now.bind(performance);
  let [blockedMs, inFlight] = [0, 0];
  const clock = vi.spyOn(performance, "now").mockImplementation(() => now() + blockedMs);
  const stop = new AbortController();
  for (let count = 0; count < 5000; count++)
    if (queue.tryAcquire()) inFlight++;
    else void queue.wait(10_000, AbortSignal.any([stop.signal])).then(() => inFlight++);
  const finishAll = () => {
    for (let count = inFlight; count > 0; count--, inFlight--) queue.release();
  };
  const end = async () => {
    stop.abort();
    await vi.advanceTimersByTimeAsync(0);
    clock.mockRestore();
  };
  return { end, inFlight: () => inFlight, finishAll, compute: (ms: number) => (blockedMs += ms) };
}

test("a slow node gets 256 renewals at a time, however long they wait", async () => {
  const { end, inFlight } = flooded();
  await vi.advanceTimersByTimeAsync(3000);
  expect(inFlight()).toBe(256);
  await end();
});

test("a program that computes in long slices gets more, until it stops", async () => {
  const { end, inFlight, compute, finishAll } = flooded();
  compute(600);
  await vi.advanceTimersByTimeAsync(20);
  expect(inFlight()).toBe(8 * 256);
  await vi.advanceTimersByTimeAsync(6000);
  finishAll();
  await vi.advanceTimersByTimeAsync(20);
  expect(inFlight()).toBe(256);
  await end();
});

import { afterEach, beforeEach, expect, test, vi } from "vitest";
import { CallOrder } from "../../../shared/client/call-order.ts";

beforeEach(() => void vi.useFakeTimers());
afterEach(() => {
  vi.useRealTimers();
  vi.unstubAllGlobals();
});

/** Queues three calls behind a first one. Each leaves as soon as it is first, or is aborted. */
function queued() {
  const order = new CallOrder();
  const first = order.enter("job");
  const served: number[] = [];
  const aborts = [0, 1, 2].map((n) => {
    const [ticket, abort] = [order.enter("job"), new AbortController()];
    void ticket
      .untilFirst(abort.signal)
      .then(() => served.push(n), String)
      .finally(ticket.leave);
    return abort;
  });
  return { first, served, aborts };
}

test("on Node, queued calls run in order without waiting for a timer, and leave none behind", async () => {
  const { first, served, aborts } = queued();
  aborts[1]!.abort();
  first.leave();
  await vi.advanceTimersByTimeAsync(0);
  expect([served, vi.getTimerCount()]).toEqual([[0, 2], 0]);
});

test("in a Worker, only its own timer wakes a queued call", async () => {
  vi.stubGlobal("navigator", { userAgent: "Cloudflare-Workers" });
  const { first, served } = queued();
  first.leave();
  await vi.advanceTimersByTimeAsync(0);
  expect(served).toEqual([]);
  await vi.advanceTimersByTimeAsync(10);
  expect(served).toEqual([0, 1, 2]);
});

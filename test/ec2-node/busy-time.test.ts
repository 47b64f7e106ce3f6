import { expect, test } from "vitest";
import { busyMs, waitForDisk } from "../../ec2-node/busy-time.ts";

const block = () => void Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, 60);

/** Returns the time that `work` took, without the part that counted as busy. */
async function otherMs(work: () => unknown): Promise<number> {
  const before = performance.now() - busyMs();
  await work();
  return performance.now() - busyMs() - before;
}

test("blocking the event loop counts as busy, unless the loop waits for a sync or a timer", async () => {
  expect(await otherMs(block)).toBeLessThan(30);
  expect(await otherMs(() => waitForDisk(block))).toBeGreaterThan(30);
  expect(await otherMs(() => new Promise((resolve) => setTimeout(resolve, 100)))).toBeGreaterThan(30);
});

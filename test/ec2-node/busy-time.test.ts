import { expect, onTestFinished, test, vi } from "vitest";
import { busyMs, diskWaitMs, waitForDisk, writeToDisk } from "../../ec2-node/busy-time.ts";
import { openNodeStorage } from "../../ec2-node/disk/storage.ts";
import { systemClock } from "../../ec2-node/host.ts";
import { withDirectory } from "../shared/storage/support.ts";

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

test("a write stays busy time, and waits for the disk only while it uses no CPU time", async () => {
  const before = diskWaitMs();
  expect(await otherMs(() => writeToDisk(block))).toBeLessThan(30);
  const waitedMs = diskWaitMs();
  expect(waitedMs - before).toBeGreaterThan(30);

  const usage = vi.spyOn(process, "threadCpuUsage");
  onTestFinished(() => usage.mockRestore());
  usage.mockImplementation(() => ({ user: 600 * performance.now(), system: 400 * performance.now() }));
  writeToDisk(block);
  expect(diskWaitMs() - waitedMs).toBeLessThan(30);
});

test("a node's clock counts the waits of commits and checkpoints, and not those of other statements", () =>
  withDirectory(async (directory) => {
    const storage = openNodeStorage(directory, { walLimitBytes: 20_000 });
    // Each timed write seems to wait for an hour.
    const HOUR_MS = 3_600_000;
    let reads = 0;
    vi.spyOn(process, "threadCpuUsage").mockImplementation(() => ({
      user: -1000 * HOUR_MS * reads++,
      system: 0,
    }));
    const before = systemClock.diskWaitMs!();
    const writes = () => Math.round((systemClock.diskWaitMs!() - before) / HOUR_MS);
    storage.transactionSync(() => storage.sql.exec("CREATE TABLE t AS SELECT zeroblob(100000)"));
    expect(writes()).toBe(1);
    await storage.close();
    expect(writes()).toBe(2);
  }));

test.for(["deno", "bun"])(
  "under %s, a node has no busy time, and its links count all time as a wait",
  async (name) => {
    process.versions[name] = "1.0.0";
    onTestFinished(() => void Reflect.deleteProperty(process.versions, name));
    vi.resetModules();
    const host = await import("../../ec2-node/host.ts");
    const { processClock } = await import("../../ec2-node/peers/send-window.ts");
    expect(host.systemClock.busyMs).toBeUndefined();
    const before = processClock.idle();
    block();
    expect(processClock.idle() - before).toBeGreaterThan(30);
  },
);

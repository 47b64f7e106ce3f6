import { getEventListeners } from "node:events";
import { beforeEach, describe, expect, test } from "vitest";
import { RaftLiteError } from "../../../../shared/errors.ts";
import { BlockingReads } from "../../../../shared/replica/reads/blocking-reads.ts";
import type { WaitOptions } from "../../../../shared/replica/requests.ts";
import { settled, Waiting } from "../../../support/virtual/waiting.ts";

let reads: BlockingReads;
/** The wake callbacks that are subscribed. */
let wakes: Set<() => void>;

beforeEach(() => {
  reads = new BlockingReads(3);
  wakes = new Set();
});

const subscribe = (wake: () => void) => {
  wakes.add(wake);
  return () => void wakes.delete(wake);
};

const wait = (options: Partial<WaitOptions> = {}, now = 0) =>
  new Waiting(reads.add(subscribe, { waitMs: 100, ...options }, now));

const wakeAll = () => {
  for (const wake of [...wakes]) wake();
};

test("a blocking read subscribes synchronously, so it misses no later change", async () => {
  const one = wait();
  expect(wakes.size).toBe(1);
  wakeAll();
  await settled();
  expect(one.value).toBe("woken");
});

test("a blocking read does not miss a wake-up that fires while it is subscribing", async () => {
  const one = new Waiting(
    reads.add(
      (wake) => {
        wake();
        return subscribe(wake);
      },
      { waitMs: 100 },
      0,
    ),
  );
  await settled();
  expect(one.value).toBe("woken");
  expect(reads.count).toBe(0);
  expect(wakes.size).toBe(0);
});

test("a blocking read whose subscription throws is rejected, and is not counted as pending", async () => {
  const refuse = () => {
    throw new RaftLiteError("bad-key", "the key is empty", { status: 400 });
  };
  const one = new Waiting(reads.add(refuse, { waitMs: 100 }, 0));
  await settled();
  expect(one.error.code).toBe("bad-key");
  expect(reads.count).toBe(0);
  expect(reads.counters.started).toBe(0);
});

test("blocking reads time out in the order of their deadlines", async () => {
  const [late, soon] = [wait({ waitMs: 200 }), wait({ waitMs: 50 }, 100)];
  expect(reads.dueAt).toBe(150);
  reads.run(149);
  await settled();
  expect([late.isPending, soon.isPending]).toEqual([true, true]);
  reads.run(150);
  await settled();
  expect(soon.value).toBe("timeout");
  expect(late.isPending).toBe(true);
  expect(reads.dueAt).toBe(200);
  reads.run(1000);
  await settled();
  expect(late.value).toBe("timeout");
  expect(reads.dueAt).toBe(Number.POSITIVE_INFINITY);
});

test.each(["leader-change", "stopping"] as const)(
  "`endAll` ends every blocking read with %s",
  async (end) => {
    const all = [wait(), wait()];
    reads.endAll(end);
    await settled();
    expect(all.map(({ value }) => value)).toEqual([end, end]);
  },
);

test("all blocking reads are rejected when the node fails", async () => {
  const one = wait();
  reads.rejectAll(new RaftLiteError("failed", "it has", { status: 503 }));
  await settled();
  expect(one.error.code).toBe("failed");
});

describe("the end of a blocking read", () => {
  test.each([
    ["woken", () => wakeAll()],
    ["timeout", () => reads.run(100)],
    ["leader-change", () => reads.endAll("leader-change")],
    ["aborted", (abort: AbortController) => abort.abort()],
  ] as const)(
    "a blocking read that ends with %s is unsubscribed, and ends only once",
    async (end, bringAbout) => {
      const abort = new AbortController();
      const one = wait({ signal: abort.signal });
      const [wake] = wakes;
      bringAbout(abort);
      expect(reads.count).toBe(0);
      expect(wakes.size).toBe(0);
      wake?.();
      abort.abort();
      reads.run(1000);
      reads.endAll("stopping");
      await settled();
      expect(one.value).toBe(end);
      expect(getEventListeners(abort.signal, "abort")).toHaveLength(0);
      expect(reads.counters).toEqual({ started: 1, woken: end === "woken" ? 1 : 0 });
    },
  );
});

test("a blocking read with an already aborted signal does not subscribe", async () => {
  const one = wait({ signal: AbortSignal.abort() });
  await settled();
  expect(one.value).toBe("aborted");
  expect(wakes.size).toBe(0);
  expect(reads.count).toBe(0);
});

test("blocking reads beyond the limit get 429 until one ends", async () => {
  const three = [wait(), wait(), wait()];
  const fourth = wait();
  await settled();
  expect([fourth.error.code, fourth.error.status]).toEqual(["overloaded", 429]);
  expect(wakes.size).toBe(3);
  const [first] = wakes;
  first?.();
  const fifth = wait();
  await settled();
  expect(fifth.isPending).toBe(true);
  expect(three.filter(({ isPending }) => isPending)).toHaveLength(2);
});

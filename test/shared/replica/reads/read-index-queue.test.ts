import { beforeEach, describe, expect, test } from "vitest";
import { RaftLiteError } from "../../../../shared/errors.ts";
import { ReadIndexQueue } from "../../../../shared/replica/reads/read-index-queue.ts";
import { settled, Waiting } from "../../../support/virtual/waiting.ts";
import { cluster } from "../../../support/virtual/world.ts";

let reads: ReadIndexQueue;

beforeEach(() => {
  reads = new ReadIndexQueue(3, () => null);
});

const add = (deadline = 5000) =>
  new Waiting(new Promise<void>((resolve, reject) => reads.add({ deadline, resolve, reject })));

async function states(...waiting: readonly Waiting<void>[]): Promise<string[]> {
  await settled();
  return waiting.map((one) => (one.isPending ? "pending" : one.isRefused ? one.error.code : "answered"));
}

test("all reads of one loop turn share one ReadIndex request", async () => {
  const waiting = [add(), add(), add()];
  const readId = reads.start(0);
  expect(reads.isDue(0)).toBe(false);
  const later = add();
  reads.recordOutcome(readId, 7);
  reads.release(6);
  expect(await states(...waiting)).toEqual(["pending", "pending", "pending"]);
  reads.release(7);
  expect(await states(...waiting, later)).toEqual(["answered", "answered", "answered", "pending"]);
  expect(reads.count).toBe(1);
});

test("a read completes only after its read index is both confirmed and applied", async () => {
  const waiting = add();
  const readId = reads.start(0);
  reads.release(100);
  expect(await states(waiting)).toEqual(["pending"]);
  reads.recordOutcome(readId, 100);
  reads.release(100);
  expect(await states(waiting)).toEqual(["answered"]);
});

test("a node never reuses a ReadIndex request id after a restart", async () => {
  const waiting = add();
  const readId = reads.start(0);
  const earlier = new ReadIndexQueue(2, () => null);
  earlier.add({ deadline: 1, resolve: () => {}, reject: () => {} });
  expect(earlier.start(0)).not.toBe(readId);
  reads.recordOutcome(earlier.start(0), 1);
  reads.release(1);
  expect(await states(waiting)).toEqual(["pending"]);
});

test("a rejected ReadIndex is not retried if its reads have expired, since that would wake a quiesced cluster", () => {
  add(10);
  reads.recordOutcome(reads.start(0), null);
  reads.expire(10, "A");
  expect([reads.isDue(1000), reads.deadline]).toEqual([false, Number.POSITIVE_INFINITY]);
});

describe("retrying a ReadIndex request", () => {
  test("a rejected ReadIndex is retried with a new id after a pause", async () => {
    const waiting = add();
    const first = reads.start(0);
    reads.recordOutcome(first, null);
    expect([reads.isDue(19), reads.deadline, reads.isDue(20)]).toEqual([false, 20, true]);
    const second = reads.start(20);
    expect(second).not.toBe(first);
    reads.recordOutcome(first, 1);
    reads.release(1);
    expect(await states(waiting)).toEqual(["pending"]);
    reads.recordOutcome(second, 1);
    reads.release(1);
    expect(await states(waiting)).toEqual(["answered"]);
  });

  test("a leader change retries an unconfirmed ReadIndex, but not a confirmed one", () => {
    add();
    const confirmed = reads.start(0);
    add();
    reads.start(0);
    reads.recordOutcome(confirmed, 5);
    reads.recordLeaderChange();
    expect(reads.isDue(0)).toBe(true);
    reads.start(1);
    reads.release(5);
    expect(reads.count).toBe(1);
  });

  test("a ReadIndex is retried after 500 ms without a response", () => {
    add();
    reads.start(100);
    expect(reads.deadline).toBe(600);
    expect([reads.isDue(599), reads.isDue(600)]).toEqual([false, true]);
    reads.start(600);
    expect(reads.deadline).toBe(1100);
  });
});

test("a ReadIndex response serves only the reads that arrived before its request", async () => {
  const first = add();
  reads.start(0);
  const again = reads.start(500);
  const later = add();
  const newest = reads.start(600);
  reads.recordOutcome(newest + 1, 1);
  reads.recordOutcome(again, 1);
  reads.release(1);
  expect(await states(first, later)).toEqual(["answered", "pending"]);
});

test.each([200, 550])(
  "reads succeed when an RPC takes %i ms, although ReadIndex is retried meanwhile",
  async (afterMs) => {
    const timings = { heartbeatMs: 500, electionTimeoutMinMs: 2000, electionTimeoutMaxMs: 4000 };
    const world = await cluster(["A", "B", "C"], { timings: { A: timings, B: timings, C: timings } });
    world.fate = () => ({ afterMs });
    await world.answer(world.followers[0]!.execute("SET x=1"));
    for (const node of [world.leader, world.followers[0]!])
      await expect(world.answer(node.read())).resolves.toMatchObject({ ordinal: 0 });
  },
);

describe("a read that took too long is refused with outcome `none`", () => {
  test.each<[string, string | null, () => void]>([
    ["no-leader", null, () => {}],
    ["timeout", "A", () => reads.start(0)],
    ["timeout", "A", () => reads.recordOutcome(reads.start(0), 9)],
  ])(
    "an expired read fails with %s and the outcome `none` if the leader is %s",
    async (code, leader, prepare) => {
      const waiting = add(1000);
      const longRead = add(2000);
      prepare();
      reads.expire(1000, leader);
      expect(await states(waiting, longRead)).toEqual([code, "pending"]);
      expect(waiting.error).toMatchObject({
        status: 503,
        details: { outcome: "none", ...(leader && { leader }) },
      });
      expect(reads.count).toBe(1);
      reads.expire(1999, leader);
      expect(await states(longRead)).toEqual(["pending"]);
      reads.expire(2000, leader);
      expect(await states(longRead)).toEqual([code]);
      expect(reads.count).toBe(0);
      expect(reads.deadline).toBe(Number.POSITIVE_INFINITY);
    },
  );
});

test("`rejectAll` rejects queued, in-flight and confirmed reads", async () => {
  const confirmed = add();
  reads.recordOutcome(reads.start(0), 9);
  const started = add();
  reads.start(0);
  const waiting = add();
  reads.rejectAll(new RaftLiteError("stopping", "over"));
  expect(await states(confirmed, started, waiting)).toEqual(["stopping", "stopping", "stopping"]);
  expect(reads.count).toBe(0);
});

test("no deadline remains once all reads have completed", () => {
  add(60_000);
  const readId = reads.start(0);
  expect(reads.deadline).toBeLessThan(60_000);
  reads.recordOutcome(readId, 7);
  expect(reads.deadline).toBe(60_000);
  reads.release(7);
  expect(reads.deadline).toBe(Number.POSITIVE_INFINITY);
});

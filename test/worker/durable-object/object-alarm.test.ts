import { afterEach, beforeEach, describe, expect, it, vi } from "vitest";
import { BACKSTOP_MS, DEPTH_RESET_THRESHOLD } from "../../../worker/config/defaults.ts";
import { DurableObjectAlarm } from "../../../worker/durable-object/alarm.ts";

const MINUTE = 60_000;
let now = 0;

beforeEach(() => {
  now = 1_000_000_000;
  vi.spyOn(Date, "now").mockImplementation(() => now);
});
afterEach(() => vi.restoreAllMocks());

/** Creates an alarm on a fake storage. `writes` records how far ahead each alarm was set, or null for a deletion. */
function alarmOver(stored: number | null = null, mayBeProgram = false) {
  const writes: (number | null)[] = [];
  const storage = {
    setAlarm: async (at: number) => void writes.push(at - now),
    deleteAlarm: async () => void writes.push(null),
  };
  return {
    writes,
    alarm: new DurableObjectAlarm(
      storage,
      stored,
      (error) => expect.unreachable(String(error)),
      mayBeProgram,
    ),
  };
}

describe("a Durable Object's alarm", () => {
  it("the Durable Object's alarm is not set if none is needed, or if the pending alarm is early enough", () => {
    const { alarm, writes } = alarmOver();
    alarm.follow("none", now);
    alarm.follow("timers", now);
    now += 1000;
    alarm.follow("timers", now);
    alarm.follow("member-behind", now);
    alarm.follow("none", now);
    expect(writes).toEqual([BACKSTOP_MS, null]);
  });

  it("an alarm that looks early is set to another time than its own, which the platform would ignore", () => {
    const { alarm, writes } = alarmOver();
    alarm.setProgramTime(now + 500);
    alarm.fire();
    alarm.follow("none", now);
    alarm.fire();
    expect(writes).toEqual([500, 501, 500]);
  });

  it("the alarm retries a lagging member after a minute, then at doubling intervals up to a day", () => {
    const { alarm, writes } = alarmOver();
    const written = now;
    for (let attempt = 0; attempt < 13; attempt++) {
      alarm.follow("member-behind", written);
      now += writes.at(-1)!;
      expect(alarm.fire()).toBe(true);
      // The alarm is set again at once, in case the Durable Object is evicted before its node quiesces.
      expect(writes.pop()).toBe(BACKSTOP_MS);
    }
    expect(writes.map((ms) => ms! / MINUTE)).toEqual([
      1, 2, 4, 8, 16, 32, 64, 128, 256, 512, 1024, 1440, 1440,
    ]);
  });

  it("a new log entry brings forward the alarm that retries replication to a lagging member", () => {
    const { alarm, writes } = alarmOver(now + 1000 * MINUTE);
    alarm.follow("member-behind", now);
    expect(writes).toEqual([MINUTE]);
  });

  it("a deeply nested RPC triggers an alarm that only resets the request depth, then the previous alarm is restored", () => {
    const { alarm, writes } = alarmOver(now + MINUTE);
    alarm.requestDepth.record(DEPTH_RESET_THRESHOLD);
    expect([alarm.requestDepth.next, writes]).toEqual([DEPTH_RESET_THRESHOLD + 1, []]);
    alarm.requestDepth.record(DEPTH_RESET_THRESHOLD + 1);
    alarm.requestDepth.record(DEPTH_RESET_THRESHOLD + 3);
    expect(alarm.fire()).toBe(false);
    expect([alarm.requestDepth.next, writes]).toEqual([2, [1, MINUTE]]);
  });

  it.each<[string, (alarm: DurableObjectAlarm) => void]>([
    ["the alarm fires", (alarm) => alarm.fire()],
    ["a client request arrives", (alarm) => alarm.requestDepth.recordRequest()],
    ["a less deeply nested RPC arrives", (alarm) => alarm.requestDepth.record(DEPTH_RESET_THRESHOLD - 1)],
  ])(
    "an RPC that would exceed Cloudflare's limit on nested requests is delayed until %s",
    async (_, restart) => {
      const { alarm } = alarmOver();
      const call = () => alarm.requestDepth.withinDepthLimit(async () => alarm.requestDepth.next);
      alarm.requestDepth.record(13);
      expect(await call()).toBe(14);
      alarm.requestDepth.record(14);
      const stated = alarm.requestDepth.next;
      // A held RPC must report a low depth, or its receiver would also need an alarm to reset its depth.
      expect(stated).toBeLessThanOrEqual(DEPTH_RESET_THRESHOLD);
      const held = call();
      alarm.requestDepth.record(DEPTH_RESET_THRESHOLD);
      await Promise.resolve();
      restart(alarm);
      expect(await held).toBe(alarm.requestDepth.next);
      expect(await held).toBeLessThanOrEqual(stated);
    },
  );

  it("the alarm that resets Cloudflare's count of nested requests fires at once, even after the clock is set back", () => {
    const { alarm, writes } = alarmOver();
    alarm.requestDepth.record(DEPTH_RESET_THRESHOLD + 1);
    now -= 60 * MINUTE;
    alarm.requestDepth.record(DEPTH_RESET_THRESHOLD + 2);
    expect(writes).toEqual([1, 1]);
  });

  it("the alarm that resets Cloudflare's count of nested requests also wakes the node if the node's own alarm is due", () => {
    const { alarm } = alarmOver(now + 10);
    alarm.requestDepth.record(DEPTH_RESET_THRESHOLD + 1);
    now += 10;
    expect(alarm.fire()).toBe(true);
  });
});

describe("the application's alarm time in a Durable Object", () => {
  it("the application and the Raft node share one alarm: the earlier time is stored, and neither clears the other's", () => {
    const { alarm, writes } = alarmOver();
    alarm.setProgramTime(now + 5 * MINUTE);
    alarm.follow("awake", now);
    alarm.follow("none", now);
    alarm.follow("awake", now);
    alarm.setProgramTime(now + 1000);
    alarm.setProgramTime(null);
    expect(writes).toEqual([5 * MINUTE, BACKSTOP_MS, 5 * MINUTE, BACKSTOP_MS, 1000, BACKSTOP_MS]);
  });

  it("an alarm found at startup counts as the application's if their times match, and is not written again", () => {
    const { alarm, writes } = alarmOver(now + MINUTE, true);
    alarm.follow("none", now);
    expect(alarm.setProgramTime(now + MINUTE)).toBe(false);
    expect([alarm.isPending, writes]).toEqual([false, []]);
    alarm.setProgramTime(null);
    expect(writes).toEqual([null]);
  });

  it.each([null, 2 * MINUTE])(
    "an alarm found at startup counts as the Raft node's if the application's alarm time differs (%s)",
    (aheadMs) => {
      const { alarm, writes } = alarmOver(now + MINUTE, true);
      expect(alarm.setProgramTime(aheadMs && now + aheadMs)).toBe(true);
      expect([alarm.isPending, writes]).toEqual([true, []]);
    },
  );

  it("an application alarm that stays due fires again, with a backoff of up to an hour that survives eviction", () => {
    const due = now;
    const pauses: number[] = [];
    for (let run = 0; run < 12; run++) {
      const { alarm, writes } = alarmOver(null, true);
      alarm.setProgramTime(due);
      expect(alarm.fire()).toBe(true);
      alarm.follow("none", now);
      const stored = now + writes.at(-1)!;
      const next = alarmOver(stored, true);
      next.alarm.setProgramTime(due);
      expect(next.writes).toEqual([]);
      pauses.push((stored - now) / 1000);
      now = stored;
    }
    expect(pauses).toEqual([10, 10, 20, 40, 80, 160, 320, 640, 1280, 2560, 3600, 3600]);
  });

  it.each([15_000, 60 * MINUTE])(
    "the alarm backoff grows while the log's time is %i ms ahead, and a new entry resets it",
    (aheadMs) => {
      const { alarm, writes } = alarmOver();
      const pauseAfterRing = (lastEntryTime: number) => {
        alarm.fire(lastEntryTime);
        alarm.follow("none", lastEntryTime);
        now += writes.at(-1)!;
        return writes.at(-1)! / 1000;
      };
      const written = now + aheadMs;
      alarm.setProgramTime(now, written);
      expect(Array.from({ length: 5 }, () => pauseAfterRing(written))).toEqual([10, 10, 20, 40, 80]);
      expect(pauseAfterRing(now + aheadMs)).toBe(10);
    },
  );

  it("an alarm backoff found at startup ends if an entry was appended since it began", () => {
    const due = now - 120 * MINUTE;
    const quiet = alarmOver(now + 60 * MINUTE, true);
    quiet.alarm.setProgramTime(due, due);
    const active = alarmOver(now + 60 * MINUTE, true);
    active.alarm.setProgramTime(due, now - 1000);
    expect([quiet.writes, active.writes]).toEqual([[], [10_000]]);
  });

  it("an alarm backoff that began while the clock was ahead is discarded, even after an eviction", () => {
    const due = now;
    const { alarm, writes } = alarmOver();
    alarm.setProgramTime(due);
    now += 60 * MINUTE;
    alarm.fire();
    alarm.follow("none", now);
    const stored = now + writes.at(-1)!;
    now = due + 1000;
    alarm.follow("none", now);
    expect(writes.at(-1)).toBe(10_000);
    const next = alarmOver(stored, true);
    next.alarm.setProgramTime(due);
    expect(next.writes).toEqual([10_000]);
  });

  it("if an alarm is set far in the past, its retry backoff is measured from when it was set", () => {
    const { alarm, writes } = alarmOver();
    alarm.setProgramTime(0);
    alarm.fire(now - 500);
    expect(writes).toEqual([1, 10_000]);
  });

  it("a due application alarm wakes the node even if an alarm was also set to reset the count of nested requests", () => {
    const { alarm } = alarmOver();
    alarm.setProgramTime(now);
    alarm.requestDepth.record(DEPTH_RESET_THRESHOLD + 1);
    expect(alarm.fire()).toBe(true);
  });
});

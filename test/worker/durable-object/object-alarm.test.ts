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

/** `writes`: how far ahead the alarm was set each time; null for a deletion. */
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

describe("an object's alarm", () => {
  it("costs no row without a reason, and none for a reason that it serves already", () => {
    const { alarm, writes } = alarmOver();
    alarm.follow("none", now);
    alarm.follow("timers", now);
    now += 1000;
    alarm.follow("timers", now);
    alarm.follow("member-behind", now);
    alarm.follow("none", now);
    expect(writes).toEqual([BACKSTOP_MS, null]);
  });

  it("calls a member that is behind after a minute, then at doubled pauses up to a day", () => {
    const { alarm, writes } = alarmOver();
    const written = now;
    for (let attempt = 0; attempt < 13; attempt++) {
      alarm.follow("member-behind", written);
      now += writes.at(-1)!;
      expect(alarm.ring()).toBe(true);
      // It is set again at once, in case the object is evicted before it is quiet.
      expect(writes.pop()).toBe(BACKSTOP_MS);
    }
    expect(writes.map((ms) => ms! / MINUTE)).toEqual([
      1, 2, 4, 8, 16, 32, 64, 128, 256, 512, 1024, 1440, 1440,
    ]);
  });

  it("comes forward after a new entry", () => {
    const { alarm, writes } = alarmOver(now + 1000 * MINUTE);
    alarm.follow("member-behind", now);
    expect(writes).toEqual([MINUTE]);
  });

  it("rings at once after a deep call, wakes nothing for that, and then serves its reason again", () => {
    const { alarm, writes } = alarmOver(now + MINUTE);
    alarm.requestDepth.record(DEPTH_RESET_THRESHOLD);
    expect([alarm.requestDepth.next, writes]).toEqual([DEPTH_RESET_THRESHOLD + 1, []]);
    alarm.requestDepth.record(DEPTH_RESET_THRESHOLD + 1);
    alarm.requestDepth.record(DEPTH_RESET_THRESHOLD + 3);
    expect(alarm.ring()).toBe(false);
    expect([alarm.requestDepth.next, writes]).toEqual([2, [0, MINUTE]]);
  });

  it.each<[string, (alarm: DurableObjectAlarm) => void]>([
    ["it rings", (alarm) => alarm.ring()],
    ["a request comes", (alarm) => alarm.requestDepth.recordRequest()],
    ["a shallow call comes", (alarm) => alarm.requestDepth.record(DEPTH_RESET_THRESHOLD - 1)],
  ])("holds back a call that would be too deep until %s", async (_, restart) => {
    const { alarm } = alarmOver();
    const call = () => alarm.requestDepth.withinDepthLimit(async () => alarm.requestDepth.next);
    alarm.requestDepth.record(13);
    expect(await call()).toBe(14);
    alarm.requestDepth.record(14);
    const stated = alarm.requestDepth.next;
    // Otherwise each held call would cost its receiver an alarm too.
    expect(stated).toBeLessThanOrEqual(DEPTH_RESET_THRESHOLD);
    const held = call();
    alarm.requestDepth.record(DEPTH_RESET_THRESHOLD);
    await Promise.resolve();
    restart(alarm);
    expect(await held).toBe(alarm.requestDepth.next);
    expect(await held).toBeLessThanOrEqual(stated);
  });

  it("rings at once for the depth also after the clock was set back", () => {
    const { alarm, writes } = alarmOver();
    alarm.requestDepth.record(DEPTH_RESET_THRESHOLD + 1);
    now -= 60 * MINUTE;
    alarm.requestDepth.record(DEPTH_RESET_THRESHOLD + 2);
    expect(writes).toEqual([0, 0]);
  });

  it("wakes the node if its reason has come due while it was set for the depth", () => {
    const { alarm } = alarmOver(now + 10);
    alarm.requestDepth.record(DEPTH_RESET_THRESHOLD + 1);
    now += 10;
    expect(alarm.ring()).toBe(true);
  });
});

describe("the program's time in an object's alarm", () => {
  it("is stored if it is the earlier one, and neither time clears the other", () => {
    const { alarm, writes } = alarmOver();
    alarm.setProgramTime(now + 5 * MINUTE);
    alarm.follow("awake", now);
    alarm.follow("none", now);
    alarm.follow("awake", now);
    alarm.setProgramTime(now + 1000);
    alarm.setProgramTime(null);
    expect(writes).toEqual([5 * MINUTE, BACKSTOP_MS, 5 * MINUTE, BACKSTOP_MS, 1000, BACKSTOP_MS]);
  });

  it("explains a found alarm, which is then no reason of the node and costs no row", () => {
    const { alarm, writes } = alarmOver(now + MINUTE, true);
    alarm.follow("none", now);
    expect(alarm.setProgramTime(now + MINUTE)).toBe(false);
    expect([alarm.isPending, writes]).toEqual([false, []]);
    alarm.setProgramTime(null);
    expect(writes).toEqual([null]);
  });

  it.each([null, 2 * MINUTE])("leaves a found alarm to the node if the program asks for %s", (aheadMs) => {
    const { alarm, writes } = alarmOver(now + MINUTE, true);
    expect(alarm.setProgramTime(aheadMs && now + aheadMs)).toBe(true);
    expect([alarm.isPending, writes]).toEqual([true, []]);
  });

  it("rings again while it stays due, at pauses that rise to an hour and survive an eviction", () => {
    const due = now;
    const pauses: number[] = [];
    for (let ring = 0; ring < 12; ring++) {
      const { alarm, writes } = alarmOver(null, true);
      alarm.setProgramTime(due);
      expect(alarm.ring()).toBe(true);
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

  it("does not keep a pause that began while the clock was ahead, also after an eviction", () => {
    const due = now;
    const { alarm, writes } = alarmOver();
    alarm.setProgramTime(due);
    now += 60 * MINUTE;
    alarm.ring();
    alarm.follow("none", now);
    const stored = now + writes.at(-1)!;
    now = due + 1000;
    alarm.follow("none", now);
    expect(writes.at(-1)).toBe(10_000);
    const next = alarmOver(stored, true);
    next.alarm.setProgramTime(due);
    expect(next.writes).toEqual([10_000]);
  });

  it("counts the age of a time long past from the entry that has set it", () => {
    const { alarm, writes } = alarmOver();
    alarm.setProgramTime(0);
    alarm.ring(now - 500);
    expect(writes).toEqual([1 - now, 10_000]);
  });

  it("is not taken for a reset of the depth when both are due", () => {
    const { alarm } = alarmOver();
    alarm.setProgramTime(now);
    alarm.requestDepth.record(DEPTH_RESET_THRESHOLD + 1);
    expect(alarm.ring()).toBe(true);
  });
});

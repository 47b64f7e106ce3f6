import { expect, test } from "vitest";
import { HOUR, MINUTE, openBackedUpGroups } from "../../support/virtual/backed-up-groups.ts";
import { pause } from "../../support/virtual/platform.ts";

test.for([
  ["kept", "idle", HOUR],
  ["kept", "busy", 2000],
  ["dropped", "idle", HOUR],
  ["dropped", "busy", 2000],
] as const)(
  "an object's alarm runs although the platform has %s it undelivered (%s)",
  async ([how, , gapMs]) => {
    let ranAt = Number.POSITIVE_INFINITY;
    const { platform, room } = openBackedUpGroups(null, () => {
      ranAt = Date.now();
    });
    const dueAt = Date.now() + 15_000;
    await platform.run(async () => {
      await room.plan(dueAt);
      await pause(14_000);
      platform.losesAlarm.set("A", how);
      while (Date.now() < Math.min(ranAt, dueAt + 5 * MINUTE))
        await room.note("note").then(() => pause(gapMs));
    });
    expect(platform.losesAlarm.size).toBe(0);
    expect(ranAt - dueAt).toBeLessThan(MINUTE);
  },
);

test.for(["kept", "dropped"] as const)(
  "a backup is on time although its alarm was %s undelivered",
  async (how) => {
    const { platform, bucket, room } = openBackedUpGroups();
    await platform.run(async () => {
      await room.note("first");
      await pause(10 * MINUTE);
      await room.note("second");
      platform.losesAlarm.set("A", how);
      await pause(HOUR);
    });
    expect([platform.losesAlarm.size, bucket.objects.size]).toEqual([0, 2]);
  },
);

test("only a lost alarm is logged, and not one that waits for a slow run", async () => {
  const { platform, room } = openBackedUpGroups(null, () => pause(3 * MINUTE));
  const warnings = () => platform.logs.filter((line) => line.includes("has not delivered an alarm"));
  await platform.run(async () => {
    await room.plan(Date.now() + 1000);
    await pause(HOUR);
    expect(warnings()).toEqual([]);
    await room.plan(Date.now() + MINUTE);
    platform.losesAlarm.set("A", "kept");
    await pause(HOUR);
    expect(warnings()).toEqual([expect.stringMatching(/^\[Node A\/room\] Warning: /)]);
  });
});

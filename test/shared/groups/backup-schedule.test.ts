import { expect, test } from "vitest";
import { HOUR, MINUTE, openBackedUpGroups } from "../../support/virtual/backed-up-groups.ts";
import { pause } from "../../support/virtual/platform.ts";

const failWith = (message: string) => () => Promise.reject(new Error(message));

test("a change after an idle hour is backed up in its own wakeup, and the group then costs nothing", async () => {
  const { platform, bucket, room } = openBackedUpGroups();
  await platform.run(async () => {
    await room.note("first");
    await pause(3 * HOUR);
    Object.assign(platform.counts, { starts: 0, alarms: 0, rows: 0 });
    await room.note("second");
    await pause(72 * HOUR);
  });
  expect([...bucket.objects.keys()]).toEqual([
    expect.stringMatching(/^room\/2027-01-01T00:00:\d\d\.\d{3}Z$/),
    expect.stringMatching(/^room\/2027-01-01T03:00:/),
  ]);
  // Each member sets its alarm, stores the progress and deletes the alarm.
  expect(platform.counts).toEqual({ starts: 3, alarms: 0, rows: 9 });
});

test("reads and refused commands are not backed up", async () => {
  const { platform, bucket, room } = openBackedUpGroups();
  await platform.run(async () => {
    await room.note("first");
    await pause(2 * HOUR);
    await room.notes();
    await room.refuse().catch(() => undefined);
    await pause(2 * HOUR);
  });
  expect([bucket.objects.size, platform.counts.alarms]).toEqual([1, 0]);
});

test("a change soon after a backup waits for a wakeup that happens anyway, or else for the alarm", async () => {
  const { platform, bucket, room } = openBackedUpGroups();
  await platform.run(async () => {
    const start = Date.now();
    await room.note("first");
    await pause(40 * MINUTE);
    await room.note("second");
    await pause(40 * MINUTE);
    await room.notes();
    await pause(MINUTE);
    expect(bucket.savedAt("second") - start).toBeLessThan(81 * MINUTE);
    expect(platform.counts.alarms).toBe(0);
    await room.note("third");
    const acknowledgedAt = Date.now();
    await pause(10 * HOUR);
    expect(bucket.savedAt("third") - acknowledgedAt).toBeLessThan(HOUR);
  });
  expect([bucket.objects.size, platform.counts.alarms]).toEqual([3, 1]);
});

test("a group from before the option is backed up at its next wakeup, which /health is not", async () => {
  const { platform, bucket, room, deploy, health } = openBackedUpGroups(null);
  await platform.run(async () => {
    await room.note("old");
    await pause(MINUTE);
    deploy();
    await health();
    await pause(2 * HOUR);
    expect(bucket.objects.size).toBe(0);
    await room.notes();
    await pause(1000);
  });
  expect(bucket.savedAt("old")).toBeLessThan(Number.POSITIVE_INFINITY);
});

test.for([
  ["throws", failWith("a bug")],
  ["hangs", () => pause(10 * HOUR)],
] as const)("backups go on while the object's alarm %s", { tags: "long" }, async ([, alarm]) => {
  const { platform, bucket, room } = openBackedUpGroups({ everyMs: 5 * MINUTE }, alarm);
  await platform.run(async () => {
    await room.plan(Date.now() + 1000);
    await pause(2 * MINUTE);
    await room.note("later");
    const acknowledgedAt = Date.now();
    await pause(6 * MINUTE);
    expect(bucket.savedAt("later") - acknowledgedAt).toBeLessThan(5 * MINUTE);
  });
});

test.for([
  "put: We encountered an internal error. Please try again. (10001)",
  "put: Please look at https://www.cloudflarestatus.com for issues or contact customer support. (10043)",
  "put: Client Disconnect (10054)",
  "put: Reduce your concurrent request rate for the same object. (10058)",
  "put: Unspecified error (0)",
  "Network connection lost.",
])("a temporary error is retried at once: %s", async (message) => {
  const { platform, bucket, room } = openBackedUpGroups();
  let calls = 0;
  bucket.disturb = () => ++calls <= 2 && failWith(message)();
  await platform.run(() => room.note("first").then(() => pause(5000)));
  expect([bucket.objects.size, platform.logs.filter((line) => /backup/.test(line))]).toEqual([1, []]);
});

test.for([
  ["fails", failWith("put: Access Denied (10003)"), /Access Denied/],
  ["hangs", () => new Promise(() => undefined), /no response within 60 s/],
] as const)("while R2 %s, the log and /health say so", { tags: "long" }, async ([, disturb, cause]) => {
  const { platform, bucket, room, health } = openBackedUpGroups();
  bucket.disturb = disturb;
  await platform.run(async () => {
    await room.note("first");
    await pause(HOUR);
    expect(platform.logs.find((line) => line.includes("Warning: the backup failed"))).toMatch(cause);
    expect((await health()).warning).toMatch(/^backups have been failing since 2027-01-01T00:0/);
    platform.stop("A");
    expect((await health()).warning).toMatch(/backups have been failing/);
    platform.down.clear();
    bucket.disturb = () => undefined;
    await pause(5 * MINUTE);
    expect([bucket.objects.size, (await health()).warning]).toEqual([1, undefined]);
  });
});

test("a deposed leader's late failure causes neither a warning nor a second backup", async () => {
  const { platform, bucket, room, health } = openBackedUpGroups();
  bucket.disturb = async () => {
    bucket.disturb = () => undefined;
    platform.down.add("A");
    await pause(45_000);
    throw new Error("put: Access Denied (10003)");
  };
  await platform.run(async () => {
    await room.note("first");
    await pause(1000);
    await room.notes();
    await pause(2 * MINUTE);
    expect([bucket.objects.size, platform.logs.some((line) => line.includes("Access Denied"))]).toEqual([
      1,
      true,
    ]);
    platform.down.clear();
    await room.notes();
    await pause(MINUTE);
    expect([(await health()).warning, bucket.objects.size]).toEqual([undefined, 1]);
  });
});

test("a missing binding is reported, and the backup follows once it is deployed", async () => {
  const { platform, bucket, room, deploy } = openBackedUpGroups({ bucket: "TYPO" });
  await platform.run(async () => {
    await room.note("first");
    await pause(10 * MINUTE);
    deploy();
    await pause(5 * MINUTE);
  });
  expect(platform.logs.join("\n")).toContain('backups.bucket is "TYPO": add that binding to r2_buckets');
  expect(bucket.objects.size).toBe(1);
});

test("a backup survives a deployment whose settings let no member start", async () => {
  const { platform, bucket, room, deploy } = openBackedUpGroups();
  await platform.run(async () => {
    await room.note("first");
    await pause(MINUTE);
    await room.note("second");
    await pause(MINUTE);
    platform.env.RAFT_QUIESCE_AFTER = "soon";
    deploy();
    await pause(5 * HOUR);
    expect(bucket.objects.size).toBe(1);
    delete platform.env.RAFT_QUIESCE_AFTER;
    deploy();
    await pause(5 * MINUTE);
  });
  expect(bucket.objects.size).toBe(2);
});

test("the followers back up a change if the leader is gone right after acknowledging it", async () => {
  const { platform, bucket, room } = openBackedUpGroups();
  await platform.run(async () => {
    await room.note("first");
    platform.stop("A");
    platform.reset();
    await pause(HOUR);
    expect(bucket.objects.size).toBe(1);
    // A has missed that backup, and must not repeat it when it leads again.
    platform.down.clear();
    await room.notes();
    await pause(3 * HOUR);
    expect(bucket.objects.size).toBe(1);
  });
});

test("a backup follows within five minutes after the majority returns", { tags: "long" }, async () => {
  const { platform, bucket, room } = openBackedUpGroups({ everyMs: 10 * MINUTE });
  await platform.run(async () => {
    await room.note("first");
    await pause(MINUTE);
    await room.note("second");
    for (const id of "BC") platform.stop(id);
    await pause(HOUR);
    platform.down.delete("C");
    await pause(5 * MINUTE);
  });
  expect(bucket.objects.size).toBe(2);
});

test("keepMs deletes what no restore within that time needs, and nothing is deleted without it", async () => {
  const { platform, bucket, groups, room, deploy } = openBackedUpGroups();
  const hours = async () => (await groups.backups("room")).map(({ time }) => time.getUTCHours());
  const noteAfter = (ms: number) => pause(ms).then(() => room.note("note").then(() => pause(2000)));
  await platform.run(async () => {
    for (const key of ["room/notes.txt", "roomy/2020-01-01T00:00:00.000Z"]) await bucket.put(key, "");
    for (let count = 0; count < 5; count++) await noteAfter(2 * HOUR);
    expect(await hours()).toEqual([2, 4, 6, 8, 10]);
    deploy({ keepMs: 3 * HOUR });
    await noteAfter(2 * HOUR);
    expect(await hours()).toEqual([8, 10, 12]);
    await noteAfter(10 * HOUR);
    expect(await hours()).toEqual([12, 22]);
  });
  expect(bucket.objects.size).toBe(4);
});

test("a deleted group keeps its backups, and is left alone", async () => {
  const { platform, bucket, groups, room } = openBackedUpGroups();
  await platform.run(async () => {
    await room.note("first");
    await pause(2 * HOUR);
    await groups.delete("room");
    await pause(2 * HOUR);
    platform.counts.starts = 0;
    await pause(48 * HOUR);
  });
  expect([bucket.objects.size, platform.counts.starts]).toEqual([1, 0]);
});

test.for([1, 2, 3, 4, 5, 6])(
  "with resets, outages, R2's errors and lost alarms, every acknowledged change is backed up in time (%i)",
  { tags: "long" },
  async () => {
    const everyMs = 20 * MINUTE;
    const { platform, bucket, room } = openBackedUpGroups({ everyMs });
    const { random } = platform;
    const acknowledged = new Map<string, number>();
    /** The periods without R2 or a majority. */
    const outages: [from: number, to: number][] = [];
    const outage = async (begin: () => void, end: () => void) => {
      const from = Date.now();
      begin();
      await pause(random.int(1, 30) * MINUTE);
      end();
      outages.push([from, Date.now()]);
    };
    const anyMember = () => "ABC"[random.int(0, 2)]!;
    const faults = [
      () => platform.reset(),
      () => platform.reset(anyMember()),
      () => platform.losesAlarm.set(anyMember(), random.int(0, 1) ? "kept" : "dropped"),
      () => {
        platform.down.clear();
        platform.stop(anyMember());
      },
      () => platform.down.clear(),
      () =>
        outage(
          () => Object.assign(bucket, { disturb: failWith("put: internal error (10001)") }),
          () => Object.assign(bucket, { disturb: () => undefined }),
        ),
      () =>
        outage(
          () => [..."ABC".replace(anyMember(), "")].map((id) => platform.stop(id)),
          () => platform.down.clear(),
        ),
    ];
    await platform.run(async () => {
      for (let step = 0; step < 25; step++) {
        const note = `note ${step}`;
        await room.note(note).then(
          () => acknowledged.set(note, Date.now()),
          () => undefined,
        );
        await pause([0, 30, 300, 5 * MINUTE][random.int(0, 3)]!);
        await faults[random.int(0, faults.length - 1)]!();
        await pause([0, 2000, 10 * MINUTE, 50 * MINUTE][random.int(0, 3)]!);
        // One lost alarm at a time: if all members lose theirs, only a request can wake the group.
        platform.losesAlarm.clear();
      }
      await pause(2 * everyMs);
    });
    expect(acknowledged.size).toBeGreaterThan(15);
    for (const [note, at] of acknowledged) {
      let deadline = at + everyMs + MINUTE;
      for (const [from, to] of outages) if (from <= deadline) deadline = Math.max(deadline, to + 5 * MINUTE);
      expect(bucket.savedAt(note), note).toBeLessThanOrEqual(deadline);
    }
  },
);

test("a busy group makes one backup for each everyMs, also across compactions", {
  tags: "long",
}, async () => {
  const { platform, bucket, groups, room } = openBackedUpGroups({ everyMs: MINUTE });
  const times = await platform.run(async () => {
    for (let count = 0; count < 700; count++) await room.note(`note ${count}`).then(() => pause(400));
    await pause(MINUTE);
    return (await groups.backups("room")).map(({ time }) => time.getTime());
  });
  const gaps = times.slice(1).map((time, at) => time - times[at]!);
  expect([Math.min(...gaps) >= MINUTE, Math.max(...gaps) < MINUTE + 1000]).toEqual([true, true]);
  expect(bucket.savedAt("note 699")).toBeLessThan(Number.POSITIVE_INFINITY);
});

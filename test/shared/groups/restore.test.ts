import { expect, test } from "vitest";
import { defineStateMachine } from "../../../exports/main.ts";
import { createRaftGroups } from "../../../exports/worker.ts";
import { till } from "../../support/remote-object.ts";
import { HOUR, MINUTE, openBackedUpGroups } from "../../support/virtual/backed-up-groups.ts";
import type { Untyped } from "../../support/virtual/object-world.ts";
import { pause } from "../../support/virtual/platform.ts";

/** Runs `use` on a group with the notes "good" and "bad", and the key of a backup between the two. */
function withDamage(use: (site: ReturnType<typeof openBackedUpGroups>, key: string) => Promise<void>) {
  const site = openBackedUpGroups();
  return site.platform.run(async () => {
    await site.room.note("good");
    await pause(MINUTE);
    const key = await site.groups.backUp("room");
    await site.room.note("bad");
    await pause(MINUTE);
    await use(site, key);
  });
}

test("a restore goes back to the last backup before a time, and can be undone", () =>
  withDamage(async ({ groups, room, bucket }, key) => {
    const { from, undo } = await groups.restore("room", { before: new Date() });
    expect([from, await room.notes()]).toEqual([key, ["good"]]);
    expect((await groups.backups("room")).slice(1)).toEqual([
      { key, time: new Date(key.slice("room/".length)), isUndo: false },
      { key: undo, time: expect.any(Date), isUndo: true },
    ]);
    for (const before of [Date.now(), new Date().toISOString()])
      expect((await groups.restore("room", { before })).from).toBe(key);
    await groups.restore("room", { key: undo! });
    expect(await room.notes()).toEqual(["good", "bad"]);
    await pause(2 * HOUR);
    await groups.restore("room", { key });
    await pause(HOUR);
    const newest = (await groups.backups("room")).at(-1)!;
    expect([newest.isUndo, bucket.objects.get(newest.key)!.text.includes("bad")]).toEqual([false, false]);
  }));

test("a deleted group is listed and restored, without an undo copy", () =>
  withDamage(async ({ groups, room, bucket }, key) => {
    await groups.getByName("a/b ü").note("other");
    for (const foreign of ["readme.txt", "images/logo.png", "%/2027-01-01T00:00:00.000Z"])
      await bucket.put(foreign, "");
    await groups.delete("room");
    const names: string[] = [];
    for await (const name of groups.backedUp()) names.push(name);
    expect(names).toEqual(["a/b ü", "room"]);
    expect([await groups.restore("room", { key }), await room.notes()]).toEqual([
      { from: key, undo: null },
      ["good"],
    ]);
  }));

test.for([
  ["nothing else happens", 0, ""],
  ["R2 takes 3 s", 3000, ""],
  ["R2 takes 7 s once", 7000, ""],
  ["all members are reset", 500, "ABC"],
  ["the leader is gone", 500, "stop"],
] as const)("under steady writers no command is lost when %s", { tags: "long" }, ([, slowMs, fault]) =>
  withDamage(async ({ platform, groups, room, bucket }, key) => {
    const acknowledged: string[] = [];
    const slowest = { command: 0, read: 0 };
    let isDone = false;
    const repeat = async (kind: keyof typeof slowest, work: (count: number) => Promise<unknown>) => {
      for (let count = 0; !isDone; count++) {
        const start = Date.now();
        await work(count);
        slowest[kind] = Math.max(slowest[kind], Date.now() - start);
      }
    };
    const write = (note: string) => room.note(note).then(() => acknowledged.push(note));
    const users = [
      ...[1, 2, 3].map((writer) => repeat("command", (count) => write(`${writer}-${count}`))),
      repeat("read", () => room.notes()),
    ];
    bucket.disturb = async (method) => {
      if (method !== "put") return;
      bucket.disturb = () => undefined;
      if (fault === "stop") platform.stop("A");
      else platform.reset(fault);
      await pause(slowMs);
    };
    await pause(500);
    const { undo } = await groups.restore("room", { key });
    await pause(1000);
    isDone = true;
    await Promise.all(users);
    const notes = await room.notes();
    const isInUndo = (note: string) => bucket.objects.get(undo!)!.text.includes(`"${note}"`);
    expect(acknowledged.filter((note) => isInUndo(note) === notes.includes(note))).toEqual([]);
    expect([notes[0], notes.includes("bad"), notes.length > 5]).toEqual(["good", false, true]);
    if (fault !== "") return;
    expect(slowest.command).toBeLessThan(Math.min(slowMs + 700, 5300));
    expect(slowest.read).toBeLessThan(300);
  }),
);

test("a restore that never finds the group unchanged fails, and changes nothing", { tags: "long" }, () =>
  withDamage(async ({ groups, room, bucket }, key) => {
    bucket.disturb = (method) => method === "put" && room.note("meanwhile");
    await expect(groups.restore("room", { key })).rejects.toMatchObject({
      code: "restore-conflict",
      status: 409,
    });
    expect(await room.notes()).toEqual(["good", "bad", "meanwhile", "meanwhile", "meanwhile"]);
  }),
);

test("a deletion after the undo copy also makes the restore start again", () =>
  withDamage(async ({ platform, groups, bucket }, key) => {
    bucket.disturb = (method) => {
      if (method !== "put") return;
      platform.reset();
      return groups.delete("room");
    };
    expect((await groups.restore("room", { key })).undo).toBe(null);
  }));

test("if the undo copy cannot be saved, nothing changes and commands go on at once", () =>
  withDamage(async ({ groups, room, bucket }, key) => {
    bucket.disturb = (method) => method === "put" && Promise.reject(new Error("put: Access Denied (10003)"));
    const failure = { code: "backup-failed", details: { outcome: "none" } };
    await expect(groups.restore("room", { key })).rejects.toMatchObject(failure);
    const start = Date.now();
    await room.note("next");
    expect([Date.now() - start < 500, await room.notes()]).toEqual([true, ["good", "bad", "next"]]);
  }));

test("an unknown outcome carries the undo key", { tags: "long" }, () =>
  withDamage(async ({ platform, groups, bucket }, key) => {
    platform.onCall = (_, request, phase) => {
      if ("restoreState" in request && phase === "response") throw new Error("Network connection lost.");
    };
    const { details, message } = await groups.restore("room", { key }).catch((error) => error);
    expect([details.outcome, message.includes(details.undo)]).toEqual(["unknown", true]);
    expect(bucket.objects.get(details.undo)!.text).toContain("bad");
  }),
);

test("a restore with wrong arguments or a damaged backup names the cause, and changes nothing", () =>
  withDamage(async ({ groups, room, bucket }, key) => {
    const damaged = "room/2020-01-01T00:00:00.000Z";
    await bucket.put(damaged, bucket.objects.get(key)!.text.replace("good", "evil"));
    const cases: [Untyped, string, RegExp][] = [
      [undefined, "wrong-usage", /takes an options object/],
      [new Date(), "wrong-usage", /it accepts before, key/],
      [{}, "wrong-usage", /either/],
      [{ key, before: new Date() }, "wrong-usage", /either/],
      [{ at: new Date() }, "wrong-usage", /no option "at"/],
      [{ before: "2027-01-04T09:00" }, "wrong-usage", /09:00Z/],
      [{ before: new Date(Number.NaN) }, "wrong-usage", /must be a Date/],
      [{ key: null }, "wrong-usage", /must be a string/],
      [{ key: key.replace("room", "hall") }, "wrong-usage", /another group/],
      [{ key: "notes.txt" }, "no-backup", /no backup notes.txt/],
      [{ key: `${key}/undo` }, "no-backup", /no backup room/],
      [{ before: 0 }, "no-backup", /no backup before 1970/],
      [{ key: damaged }, "bad-argument", /checksum/],
    ];
    for (const [source, code, message] of cases)
      await expect(groups.restore("room", source)).rejects.toMatchObject({
        code,
        message: expect.stringMatching(message),
      });
    await expect(groups.backUp("unknown")).rejects.toMatchObject({ code: "no-group" });
    await expect(groups.backups("")).rejects.toMatchObject({ code: "bad-group-name" });
    expect(await room.notes()).toEqual(["good", "bad"]);
  }));

test("no route or remote call reaches the four methods or their RPCs", () =>
  withDamage(async ({ groups, room, bucket }, key) => {
    const before = bucket.objects.size;
    for (const name of [
      "backUp",
      "backups",
      "restore",
      "backedUp",
      "holdCommands",
      "restoreState",
      "raftAsk",
    ])
      for (const path of [name, `A/${name}`, `v1/object/${name}`, "command"]) {
        const body = JSON.stringify({ key, cmd: `${name} {}` });
        const reply = await groups.fetch(
          new Request(`http://localhost/g/room/${path}`, { method: "POST", body }),
        );
        expect(reply.status, path).toBeOneOf([400, 403, 404]);
      }
    expect([bucket.objects.size, await room.notes()]).toEqual([before, ["good", "bad"]]);
  }));

test("the option is checked when the groups are created, and the methods need it", async () => {
  const create = (machine: Untyped, backups: Untyped) => () =>
    createRaftGroups(class {}, { env: {}, machine, backups });
  const classical = defineStateMachine({ initial: () => ({}), commands: {} });
  for (const machine of [undefined, classical])
    expect(create(machine, { bucket: "COPIES" })).toThrow("backups require a machine from defineObject");
  expect(create(till, "COPIES")).toThrow("backups takes an options object");
  expect(create(till, { bucket: {} })).toThrow("the name of an R2 binding");
  expect(create(till, { bucket: "COPIES", every: 5 })).toThrow("use everyMs");
  for (const keepMs of [0, "30d", Number.NaN, null])
    expect(create(till, { bucket: "COPIES", keepMs })).toThrow("backups.keepMs must be a positive number");
  await expect(create(till, undefined)().backUp("room")).rejects.toThrow("backUp requires an option");
});

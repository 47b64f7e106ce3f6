import { describe, expect, test, vi } from "vitest";
import type { CommandOutcome } from "../../../../shared/replica/requests.ts";
import type { Command } from "../../../../shared/replica/state-machine/command.ts";
import { DELETION_SCHEMA } from "../../../../shared/storage/deletion.ts";
import { encodeOperations, OPERATIONS_SCHEMA } from "../../../../shared/store/commands/operations.ts";
import { expiriesOf } from "../../../../shared/store/store-kind.ts";
import { REGISTERS } from "../../../../sim/groups/registers.ts";
import { HOUR, holders, put, wallTime } from "../../../support/virtual/expiry.ts";
import { Group } from "../../../support/virtual/groups.ts";
import type { Machine } from "../../../support/virtual/machine.ts";
import { rest, watchRpcs } from "../../../support/virtual/objects.ts";
import { isQuiesced, quiescedCluster } from "../../../support/virtual/quiescence.ts";
import { Waiting } from "../../../support/virtual/waiting.ts";
import type { World } from "../../../support/virtual/world.ts";
import { cluster } from "../../../support/virtual/world.ts";

/** Checks that every running member has the key until `at` in virtual time, and none half a second later. */
async function expectExpiryAt(world: World, key: string, at: number): Promise<void> {
  await world.run(at - 20 - world.now);
  const running = world.machines.filter(({ isUp }) => isUp).map(({ id }) => id);
  expect(holders(world, key)).toBe(running.join(""));
  await world.run(520);
  expect(holders(world, key)).toBe("");
}

function overdueSeconds({ node }: Machine): number {
  return node.metrics().find(({ name }) => name === "expiry_overdue_seconds")!.value;
}

describe("among processes", () => {
  test("the leader deletes each key at its moment, with one entry, and leaves a newer put alone", {
    tags: "long",
  }, async () => {
    const world = await cluster();
    const { leader, followers, now } = world;
    await world.answer(put(followers[0]!, "late", { inMs: 9000 }));
    await world.answer(put(leader, ["early", "kept"], { atMs: wallTime(world) + 3000 }));
    const earlyAt = world.now + 2990;
    await world.answer(put(leader, "kept"));
    const { lastIndex } = leader.raft;
    await expectExpiryAt(world, "early", earlyAt);
    await expectExpiryAt(world, "late", now + 9000);
    await world.run(5000);
    expect([holders(world, "kept"), leader.raft.lastIndex - lastIndex]).toEqual(["ABC", 2]);
  });

  test("a new leader and a restart keep the moment", { tags: "long" }, async () => {
    const world = await cluster();
    const { leader, followers, now } = world;
    await world.answer(put(leader, "code", { inMs: 10_000 }));
    await world.run(3000);
    leader.crash();
    followers[0]!.crash();
    await followers[0]!.start();
    await expectExpiryAt(world, "code", now + 10_000);
  });

  test("keys that fall due together go in steps, between other writes, and without an election", {
    tags: "long",
  }, async () => {
    const world = await cluster();
    const { leader } = world;
    const atMs = wallTime(world) + 5000;
    for (let batch = 0; batch < 6; batch++) {
      const keys = Array.from({ length: 1000 }, (_, n) => `k/${batch}/${n}`);
      await world.answer(put(leader, keys, { atMs }));
    }
    const { term } = leader.status;
    const { lastIndex } = leader.raft;
    await world.until(() => leader.raft.lastIndex > lastIndex);
    await world.answer(put(leader, "other"));
    expect(leader.store.list("k/").length).toBeGreaterThan(0);
    await world.run(1000);
    expect(world.machines.map(({ store }) => store.list("").length)).toEqual([1, 1, 1]);
    expect(leader.status.term).toBe(term);
  });

  test.for([
    { writers: 2, size: 1000, prefix: "k/" },
    { writers: 12, size: 200, prefix: "k/" },
    { writers: 2, size: 200, prefix: "k".repeat(500) },
  ])(
    "$writers writers of batches of $size do not outrun the deletions (%#)",
    { tags: "long" },
    async (load) => {
      const world = await cluster(["A"]);
      const { leader } = world;
      leader.syncMs = 100;
      const { term } = leader.status;
      const writes: (Waiting<CommandOutcome> | undefined)[] = [];
      let written = 0;
      let overdue = 0;
      for (const end = world.now + 3000; world.now < end; await world.run(20)) {
        for (let writer = 0; writer < load.writers; writer++) {
          if (writes[writer]?.isPending) continue;
          if (writes[writer]) await world.answer(writes[writer]!);
          const keys = Array.from({ length: load.size }, () => `${load.prefix}${written++}`);
          writes[writer] = put(leader, keys, { inMs: 1000 });
        }
        overdue = Math.max(overdue, overdueSeconds(leader));
      }
      expect(overdue).toBeLessThan(1);
      expect(leader.status.term).toBe(term);
    },
  );

  test("a backlog from before a restart shrinks beside a writer, and the metric shows it", {
    tags: "long",
  }, async () => {
    const world = await cluster(["A"]);
    const { leader } = world;
    let written = 0;
    const write = (inMs: number) =>
      world.answer(
        put(
          leader,
          Array.from({ length: 4000 }, () => `k/${written++}`),
          { inMs },
        ),
      );
    while (written < 20_000) await write(5000);
    expect(overdueSeconds(leader)).toBe(0);
    await world.run(2000);
    leader.crash();
    await world.run(63_000);
    await leader.start();
    expect(overdueSeconds(leader)).toBeCloseTo(60, -1);
    leader.syncMs = 100;
    await world.until(() => leader.leads);
    for (let batch = 0; batch < 6; batch++) await write(HOUR);
    expect(overdueSeconds(leader)).toBe(0);
  });

  test("a first round already makes up for the batches ahead of it in the log", {
    tags: "long",
  }, async () => {
    const world = await cluster(["A"]);
    const { leader } = world;
    const keys = (prefix: string) => Array.from({ length: 3000 }, (_, n) => `${prefix}${n}`);
    await world.answer(put(leader, keys("due/"), { inMs: 2000 }));
    await world.run(1950);
    leader.syncMs = 300;
    await world.answer(put(leader, keys("other/")));
    await world.run(450);
    expect(leader.store.list("due/").length).toBe(0);
  });

  test("batches that are committed together are applied over several turns", { tags: "long" }, async () => {
    const world = await cluster(["A"]);
    const { leader } = world;
    const applied: number[] = [];
    leader.crash();
    leader.options = { ...leader.options, onApplied: (index) => applied.push(index) };
    await leader.start();
    await world.answer(put(leader, "first"));
    applied.length = 0;
    const keys = Array.from({ length: 4096 }, (_, n) => `k/${n}`);
    for (const write of [1, 2, 3, 4].map(() => put(leader, keys))) await world.answer(write);
    expect(applied).toHaveLength(4);
  });

  test("a steady flow of expiring keys costs at most five entries a second", { tags: "long" }, async () => {
    const world = await cluster();
    const { leader } = world;
    const first = wallTime(world) + 3000;
    for (let n = 0; n < 100; n++) await world.answer(put(leader, `k${n}`, { atMs: first + 10 * n }));
    const { lastIndex } = leader.raft;
    await world.run(5000);
    expect(leader.store.list("")).toEqual([]);
    expect(leader.raft.lastIndex - lastIndex).toBeLessThanOrEqual(6);
  });

  test.each([1, 3])(
    "a program that rewrites a key after each result does not keep it (%i nodes)",
    async (nodes) => {
      const world = await cluster(["A", "B", "C"].slice(0, nodes));
      const { leader } = world;
      leader.syncMs = 20;
      const expiry = { atMs: wallTime(world) + HOUR };
      await world.answer(put(leader, "n", expiry));
      // The key falls due in the turn of the first update, so both entries are applied together, and so would all later pairs.
      leader.wallOffsetMs = 2 * HOUR;
      const end = world.now + 1000;
      for (let now = leader.store.get("n"); now !== null && world.now < end; now = leader.store.get("n")) {
        const update = {
          type: "put",
          key: "n",
          value: "v",
          flags: 0,
          cas: now.modifyRevision,
          expiry,
        } as const;
        const bytes = encodeOperations({ atomic: false, operations: [update] });
        await world.answer(
          new Waiting(leader.node.execute(OPERATIONS_SCHEMA, bytes, { timeoutMs: 1000, forward: true })),
        );
      }
      expect(leader.store.get("n")).toBeNull();
    },
  );

  test("keys expire in a full store", async () => {
    const world = await cluster();
    for (const machine of world.machines) {
      machine.crash();
      machine.disk = { used: 0, quota: 1e9, free: 1e9 };
      await machine.start();
    }
    await world.answer(put(world.machine("A"), "code", { inMs: 5000 }));
    const at = world.now + 4990;
    for (const machine of world.machines) machine.disk = { used: 1e9, quota: 1e9, free: 1e9 };
    await world.run(2000);
    await expect(world.answer(put(world.leader, "more"))).rejects.toMatchObject({ code: "storage-full" });
    await expectExpiryAt(world, "code", at);
  });

  test("the expiry of a deposed leader whose clock is ahead is not passed to its successor", async () => {
    const world = await cluster();
    const { leader } = world;
    await world.answer(put(leader, "code", { inMs: HOUR }));
    await world.run(500);
    const { lastIndex } = leader.raft;
    world.isolate(leader);
    leader.wallOffsetMs = 2 * HOUR;
    await world.until(() => leader.raft.lastIndex > lastIndex);
    await world.until(() => !leader.leads && world.leaders.length === 1);
    world.heal();
    await world.run(5000);
    expect([holders(world, "code"), leader.leads]).toEqual(["ABC", false]);
  });

  test("a log whose time a wrong clock has pushed ahead ends no key early", async () => {
    const world = await cluster();
    const { leader, followers, now } = world;
    const atMs = wallTime(world) + 10_000;
    leader.wallOffsetMs = 24 * HOUR;
    await world.answer(put(leader, "other"));
    leader.wallOffsetMs = 0;
    followers[0]!.wallOffsetMs = 24 * HOUR;
    await world.answer(put(leader, "code", { atMs }));
    await expectExpiryAt(world, "code", now + 10_000);
  });

  test("a quiesced leader follows a clock that is set back, and then forward", async () => {
    const world = await quiescedCluster();
    const { leader } = world;
    await world.answer(put(leader, "code", { inMs: 10_000 }));
    leader.wallOffsetMs = -HOUR;
    await world.run(15_000);
    expect([holders(world, "code"), isQuiesced(leader)]).toEqual(["ABC", true]);
    leader.wallOffsetMs = 0;
    await world.until(() => holders(world, "code") === "", 1200);
  });

  test("only the leader looks up the next expiry while the cluster is awake", async () => {
    const world = await cluster();
    const { leader, followers } = world;
    const lookups = [leader, ...followers].map(({ store }) => vi.spyOn(expiriesOf(store)!, "nextAt", "get"));
    await world.answer(put(leader, "code", { inMs: 1000 }));
    await expectExpiryAt(world, "code", world.now + 950);
    expect(lookups.map(({ mock }) => mock.calls.length > 0)).toEqual([true, false, false]);
  });

  test("quiesced followers elect a leader for an expiry if theirs is gone", async () => {
    const world = await quiescedCluster();
    const { leader } = world;
    await world.answer(put(leader, "code", { inMs: 60_000 }));
    await world.run(10_000);
    leader.crash();
    const calls = watchRpcs(world);
    await world.run(59_000);
    expect([calls, holders(world, "code").length]).toEqual([[], 2]);
    await world.until(() => holders(world, "code") === "", 5000);
  });
});

describe("in a group that hibernates", () => {
  /** Starts a group on a platform whose alarms ring once, and are not repeated. */
  async function start() {
    const group = await Group.start(REGISTERS[0]);
    const alarms = new Map<Machine, number | null>();
    const rings: string[] = [];
    for (const machine of group.machines) {
      const onAlarmTime = (time: number | null) => {
        if (alarms.get(machine) === time) return;
        alarms.set(machine, time);
        if (time === null) return;
        group.scheduler.after(Math.max(0, time + 1 - wallTime(group)), () => {
          if (alarms.get(machine) !== time || !machine.isUp) return;
          rings.push(machine.id);
          machine.node.wake();
          void machine.node.ringAlarm();
        });
      };
      machine.program = null;
      machine.options = { ...machine.options, onAlarmTime };
    }
    await group.restart();
    return { group, rings, alarms: () => group.machines.map((machine) => alarms.get(machine)) };
  }

  test.each(["stay in memory", "are evicted"])(
    "members that %s make no call and run no turn for an hour, and the leader's alarm then expires the key",
    async (how) => {
      const { group, alarms, rings } = await start();
      const atMs = wallTime(group) + HOUR - (wallTime(group) % 1000);
      await group.answer(put(group.B, "code", { atMs }));
      await rest(group);
      if (how === "are evicted") await group.restart();
      await group.run(1000);
      expect(alarms()).toEqual([atMs, atMs + 10_000, atMs + 10_000]);
      const calls = watchRpcs(group);
      const turns = group.machines.map(({ turns }) => turns);
      await group.run(atMs - 1 - wallTime(group));
      expect([calls, group.machines.map(({ turns }) => turns)]).toEqual([[], turns]);
      expect(holders(group, "code")).toBe("ABC");
      await group.run(1000);
      expect([holders(group, "code"), alarms()]).toEqual(["", [null, null, null]]);
      await group.run(HOUR);
      expect([rings, group.machines.every(isQuiesced)]).toEqual([["A"], true]);
    },
  );

  test("with the leader gone, evicted followers expire the key ten seconds later", async () => {
    const { group, alarms } = await start();
    await group.answer(put(group.A, "code", { inMs: HOUR }));
    const at = group.now + HOUR;
    await rest(group);
    await group.restart();
    group.A.crash();
    const calls = watchRpcs(group);
    await group.run(at + 9900 - group.now);
    expect([calls, holders(group, "code")]).toEqual([[], "BC"]);
    await group.until(() => holders(group, "code") === "", 5000);
    await rest(group);
    expect(alarms().slice(1)).toEqual([null, null]);
  });

  test("followers set their alarm while awake, because they may be evicted before they quiesce", async () => {
    const { group, alarms } = await start();
    const atMs = wallTime(group) + HOUR - (wallTime(group) % 1000);
    await group.answer(put(group.A, "code", { atMs }));
    await group.until(() => holders(group, "code") === "ABC");
    expect(group.machines.map(({ raft }) => raft.quiet)).toEqual([false, false, false]);
    expect(alarms()).toEqual([atMs, atMs + 10_000, atMs + 10_000]);
    await group.restart();
    group.A.crash();
    await group.run(HOUR + 20_000);
    expect(holders(group, "code")).toBe("");
  });

  test("followers set their alarm for a put that they have not applied, because the leader may fail right after its answer", async () => {
    const { group, alarms } = await start();
    await group.answer(put(group.A, "first", { inMs: 2 * HOUR }));
    await rest(group);
    const atMs = wallTime(group) + HOUR - (wallTime(group) % 1000);
    await group.answer(put(group.A, "code", { atMs }));
    group.A.crash();
    expect([holders(group, "code"), alarms().slice(1)]).toEqual(["", [atMs + 10_000, atMs + 10_000]]);
    await group.run(HOUR + 20_000);
    await group.settle();
    expect([holders(group, "code"), holders(group, "first")]).toEqual(["", "BC"]);
  });

  test.each(["SET k/code=plain", "DEL k/code", "prefix"])(
    "after %s has ended an expiry, no alarm is left once its moment has passed, also after an eviction",
    async (write) => {
      const { group, alarms } = await start();
      await group.answer(put(group.A, "k/code", { inMs: HOUR }));
      await rest(group);
      if (write !== "prefix") await group.answer(group.A.execute(write));
      else await group.execute(deletePrefix("k/"));
      await rest(group);
      await group.restart();
      await group.run(2 * HOUR);
      expect(alarms()).toEqual([null, null, null]);
      const calls = watchRpcs(group);
      await group.restart();
      await group.run(HOUR);
      expect([alarms(), calls]).toEqual([[null, null, null], []]);
    },
  );

  test("a deletion of the group clears the alarms, and later keys expire again", async () => {
    const { group, alarms } = await start();
    await group.answer(put(group.A, "code", { inMs: HOUR }));
    await group.execute({ schema: DELETION_SCHEMA, bytes: new Uint8Array(0) });
    await rest(group);
    expect(alarms()).toEqual([null, null, null]);
    await group.answer(put(group.A, "code", { inMs: 5000 }));
    await expectExpiryAt(group, "code", group.now + 4990);
  });

  test("the first expiring put waits one election timeout for a member that is down and unknown", async () => {
    const { group } = await start();
    group.C.crash();
    await group.answer(put(group.B, "code", { inMs: HOUR }), 3000);
    await group.C.start();
    await group.settle();
    expect([holders(group, "code"), group.C.raft.level]).toEqual(["ABC", 8]);
  });
});

function deletePrefix(key: string): Command {
  const operations = [{ type: "delete", key, recurse: true, cas: null }] as const;
  return { schema: OPERATIONS_SCHEMA, bytes: encodeOperations({ atomic: false, operations }) };
}

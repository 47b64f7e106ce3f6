import { describe, expect, test } from "vitest";
import { entryAt } from "../../../../shared/storage/log-pages.ts";
import { LogStore } from "../../../../shared/storage/log-store.ts";
import { REGISTERS } from "../../../../sim/groups/registers.ts";
import { Group } from "../../../support/virtual/groups.ts";
import type { Machine } from "../../../support/virtual/machine.ts";
import { objectCluster, rest } from "../../../support/virtual/objects.ts";
import { evict } from "../../../support/virtual/quiescence.ts";
import { Waiting } from "../../../support/virtual/waiting.ts";
import type { World } from "../../../support/virtual/world.ts";

/** Tests logs that hold different entries at the same index and term, because storage was rolled back or wiped. */

const HOUR_MS = 3_600_000;

/** The result of a linearizable read at each machine; "-" for an error. */
async function ownersAt(world: World, machines: readonly Machine[]): Promise<string> {
  const seen: string[] = [];
  for (const machine of machines) {
    const owner = () => new TextDecoder().decode(machine.store.get("owner")?.value) || "none";
    seen.push(await world.answer(machine.read()).then(owner, () => "-"));
  }
  return seen.join(" ");
}

function expectOut({ node }: Machine, why: string): void {
  expect(node.health()).toEqual({ healthy: false, reason: expect.stringContaining(why) });
  // Stale reads fail too, because each of them first calls `undecided`.
  expect(() => node.undecided()).toThrow(why);
}

/**
 * Returns a cluster whose leader committed `owner=old` with one follower, `holder`, and then lost that entry in a storage
 * rollback. `holder` is down.
 */
async function afterRollback({ hibernates = true, aheadMs = 0, holderKnowsCommit = true } = {}) {
  const world = await objectCluster(undefined, hibernates);
  const { leader } = world;
  const [holder, other] = world.followers as [Machine, Machine];
  const write = async (text: string) => {
    await world.answer(leader.execute(text));
    await rest(world);
  };
  leader.wallOffsetMs = aheadMs;
  await write("SET x=1");
  leader.wallOffsetMs = 0;
  const earlier = world.add("earlier", [], "http://earlier.example");
  earlier.copyDiskOf(leader);
  // Restart the leader, so that the lost command and its replacement get the same boot number and sequence number.
  if (hibernates) await evict(leader);
  other.crash();
  if (holderKnowsCommit) await write("SET owner=old");
  else await world.answer(leader.execute("SET owner=old"));
  holder.crash();
  leader.crash();
  leader.copyDiskOf(earlier);
  for (const machine of [leader, other]) await machine.start({ quiet: true });
  return { world, leader, holder, other, write };
}

describe("a follower whose entry differs from a committed one", () => {
  test.each([0, HOUR_MS])(
    "a follower whose log diverged is excluded from the cluster, even after a restart (entry timestamps %i ms ahead)",
    async (aheadMs) => {
      const { world, leader, holder, other, write } = await afterRollback({ aheadMs });
      await write("SET owner=new");
      await evict(leader);
      await holder.start({ quiet: true });
      expect(await ownersAt(world, [leader, other, holder])).toBe("new new -");
      await evict(holder);
      expectOut(holder, "differs from the committed log");
      const backup = await holder.node.backup({ stale: true, timeoutMs: 1000, forward: true });
      expect(backup).toBeDefined();

      other.crash();
      await expect(world.answer(leader.execute("SET x=2"))).rejects.toMatchObject({ status: 503 });
    },
  );

  test("a diverged follower is excluded even if the leader's conflicting entry is compacted and has the same timestamp", async () => {
    const { world, leader, holder, other } = await afterRollback({ aheadMs: HOUR_MS });
    const { lastIndex } = leader.raft;
    await world.answer(leader.execute("SET owner=new"));
    await world.answer(leader.execute("SET x=2"));
    await rest(world);
    const timeAt = ({ storage }: Machine) => entryAt(storage.sql, lastIndex + 1).data.time;
    expect(timeAt(leader)).toBe(timeAt(holder));
    leader.crash();
    const log = LogStore.open(leader.storage, { id: leader.id, mintStoreId: () => "" });
    leader.storage.transactionSync(() => {
      log.saveApplied(Math.max(log.applied, lastIndex + 1));
      log.sweep(0, lastIndex + 1, () => true);
    });
    await world.answer(new Waiting(leader.storage.sync()));
    for (const machine of [leader, holder]) await machine.start({ quiet: true });
    await world.answer(other.execute("SET x=3"));
    expect(await ownersAt(world, [other, holder])).toBe("new -");
    expectOut(holder, "differs from the committed log");
  });

  test("a follower detects its diverged log from a ReadIndex response if no AppendEntries arrives", async () => {
    const { world, holder, write } = await afterRollback();
    await write("SET owner=new");
    world.fate = ({ body }, to) => (to === holder && body.includes('"AppendEntries"') ? "lost" : "arrives");
    // With AppendEntries dropped, `holder` receives only the read index from the leader.
    await holder.start({ quiet: true });
    expect(await ownersAt(world, [holder])).toBe("-");
    expectOut(holder, "differs from the committed log");
  });

  test("a follower does not apply its own conflicting entry when the leader reports that index as committed", async () => {
    const { world, leader, holder, write } = await afterRollback({ holderKnowsCommit: false });
    await write("SET owner=new");
    await write("SET x=2");
    await evict(leader);
    await holder.start({ quiet: true });
    expect(await ownersAt(world, [leader, holder])).toBe("new -");
    expect(holder.store.get("owner")).toBeFalsy();
  });

  test("a follower's diverged log is also detected outside Durable Objects, under a leader of a later term", async () => {
    const { world, leader, holder, other, write } = await afterRollback();
    await write("SET owner=new");
    for (const machine of world.machines) {
      machine.crash();
      machine.options = { ...machine.options, isDurableObject: undefined };
    }
    for (const machine of [leader, other]) await machine.start();
    await world.answer(other.execute("SET x=2"));
    await holder.start();
    await world.run(2000);
    expect(await ownersAt(world, [holder])).toBe("-");
    expect(holder.node.health().healthy).toBe(false);
  });
});

describe("a leader that has lost an entry of its term", () => {
  test("a leader that lost an entry cannot confirm a read through a follower that still has that entry, even uncommitted", async () => {
    const { world, leader, holder, other } = await afterRollback({ holderKnowsCommit: false });
    other.crash();
    await holder.start({ quiet: true });
    expect(await ownersAt(world, [leader])).toBe("-");
    expectOut(leader, "is an older copy");
  });

  test("a leader that lost an entry and reused its index is excluded; the follower that accepted the new entry stays", async () => {
    const { world, leader, holder, other } = await afterRollback();
    await holder.start({ quiet: true });
    await expect(world.answer(leader.execute("SET owner=new"))).rejects.toMatchObject({ status: 503 });
    await world.run(100);
    expect(other.rows.length).toBe(holder.rows.length);
    expect(await ownersAt(world, [leader, other, holder])).toBe("- old old");
    expectOut(leader, "is an older copy");
    await world.answer(other.execute("SET x=2"));
  });
});

describe("diverged logs in a group", () => {
  const REFUSED_ADVICE = /replace|--join|members remove|directory/i;

  test("a group never serves two different values after two wiped members have accepted a new write", async () => {
    const group = await Group.start(REGISTERS[0]);
    const { A, B, C } = group;
    await group.swap("owner", "old");
    await group.settle();
    B.crash();
    for (const member of [A, C]) member.crash({ wipe: true });
    for (const member of [A, C]) await member.start();
    await group.swap("owner", "new");
    await group.settle();
    await B.start();
    const owners = new Set((await ownersAt(group, [B, A, C, B])).split(" "));
    expect(owners.has("old") && owners.has("new")).toBe(false);
    for (const { node } of group.machines) expect(JSON.stringify(node.health())).not.toMatch(REFUSED_ADVICE);
  });

  test("a group's health check warns of a wiped member until its data is back, even after a Durable Object eviction", async () => {
    const group = await Group.start(REGISTERS[0]);
    const { A, C } = group;
    await group.swap("owner", "old");
    await group.settle();
    const newest = group.add("newest", [], "http://newest.example");
    newest.copyDiskOf(C);
    C.crash({ wipe: true });
    await C.start();
    await group.swap("owner", "new");
    await rest(group);
    await evict(A, C);
    expect(A.node.health()).toMatchObject({
      healthy: true,
      warning: expect.stringContaining("member C is excluded"),
    });
    expectOut(C, "member C is excluded");
    for (const { node } of [A, C])
      expect(JSON.stringify([node.health(), node.status(0)])).not.toMatch(REFUSED_ADVICE);

    C.crash();
    C.copyDiskOf(newest);
    await C.start();
    await group.swap("owner", "newer");
    await rest(group);
    expect(A.node.health()).toEqual({ healthy: true, quiet: true });
  });
});

import { expect, test } from "vitest";
import { DELETION } from "../../../../shared/storage/deletion.ts";
import type { LogStart } from "../../../../shared/storage/log-start.ts";
import { parseLogStart } from "../../../../shared/storage/log-start.ts";
import { LogStore } from "../../../../shared/storage/log-store.ts";
import { readMeta, writeMeta } from "../../../../shared/storage/meta.ts";
import { REGISTERS } from "../../../../sim/groups/registers.ts";
import { Group } from "../../../support/virtual/groups.ts";
import type { Machine } from "../../../support/virtual/machine.ts";
import { objectCluster, rest } from "../../../support/virtual/objects.ts";
import { compaction, write } from "../../../support/virtual/short-logs.ts";
import { Waiting } from "../../../support/virtual/waiting.ts";
import { cluster, isCaughtUp } from "../../../support/virtual/world.ts";

/** The checksum of the last compacted entry, which is stored with the log's start. */

const startOf = ({ storage }: Machine): LogStart => parseLogStart(readMeta(storage.sql).logStart);

test.each([
  ["matches a follower's last entry, so no snapshot is sent", false],
  ["is ignored if an earlier release has compacted more entries since", true],
])("the stored checksum of the last compacted entry %s", async (_, isStale) => {
  const world = await objectCluster();
  const { leader } = world;
  const [behind] = world.followers as [Machine];
  await write(world, 3);
  await rest(world);
  const { lastIndex } = behind.raft;
  behind.crash();
  await write(world, 2);
  await rest(world);

  leader.crash();
  const { storage } = leader;
  const log = LogStore.open(storage, { id: leader.id, mintStoreId: () => "" });
  storage.transactionSync(() => {
    log.saveApplied(Math.max(log.applied, lastIndex));
    log.sweep(0, lastIndex - 1, () => true);
    const { last } = log.start;
    log.sweep(0, lastIndex, () => true);
    expect(log.start.last?.checksum).not.toBe(last!.checksum);
    if (isStale) writeMeta(storage.sql, "logStart", JSON.stringify({ ...log.start, last }));
  });
  await world.answer(new Waiting(storage.sync()));

  for (const machine of [leader, behind]) await machine.start({ quiet: true });
  await world.answer(leader.execute("SET x=1"));
  await world.answer(behind.read());
  expect(behind.node.health().healthy).toBe(true);
  expect(behind.eventsOf("snapshot-begun")).toEqual([]);
});

test("a snapshot includes the checksum of the last compacted entry", async () => {
  const world = await cluster(["A", "B", "C"], { compaction });
  const [away] = world.followers as [Machine];
  away.crash();
  await world.run(2 * compaction.followerPatienceMs);
  await write(world, 40);
  await world.run(2000);
  const { index, last } = startOf(world.leader);
  expect(last).toEqual({ index, checksum: expect.any(Number) });
  await away.start();
  await world.until(() => away.eventsOf("snapshot-taken").length > 0 && isCaughtUp(world, away));
  expect(startOf(away)).toMatchObject({ index, last });
});

test("deleting a group erases the last compacted entry's checksum, even on a member that gets a snapshot", async () => {
  const group = await Group.start(REGISTERS[0], { flushEntries: 4, compaction });
  for (let n = 0; n < 40; n++) await group.swap("k", `${n}`);
  await group.settle();
  for (const machine of group.machines) expect(startOf(machine).last).toBeDefined();
  group.C.crash();
  await group.swap("k", "last");
  const { index } = await group.execute(DELETION);
  await rest(group);
  await group.C.start();
  group.A.node.wake();
  await group.until(() => group.C.eventsOf("snapshot-taken").length > 0);
  await group.settle();
  for (const machine of group.machines) {
    expect(startOf(machine).index).toBe(index - 1);
    expect(startOf(machine).last).toBeUndefined();
  }
});

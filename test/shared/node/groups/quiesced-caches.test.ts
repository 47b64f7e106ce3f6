import { expect, test, vi } from "vitest";
import { CommandDedup } from "../../../../shared/replica/dedup/command-dedup.ts";
import { originOfCall } from "../../../../shared/storage/entry.ts";
import type { KeyValueStore } from "../../../../shared/store/key-value-store.ts";
import { REGISTERS } from "../../../../sim/groups/registers.ts";
import { Group } from "../../../support/virtual/groups.ts";
import { rest } from "../../../support/virtual/objects.ts";
import { commandEntry, TestStorage } from "../../store/support.ts";

test("an idle member drops the caches that a stale read has filled, after waiting briefly for further reads", async () => {
  const group = await Group.start(REGISTERS[0]!, { dropsCachesWhenQuiesced: true });
  await group.swap("k", "v");
  await rest(group);
  const store = group.stateMachineOf(group.B) as KeyValueStore;
  const drops = vi.spyOn(store, "dropCaches");
  for (const expected of [1, 1, 1]) {
    store.list("");
    await group.run(10);
    expect(drops).toHaveBeenCalledTimes(expected);
  }
  await group.run(5000);
  expect(drops).toHaveBeenCalledTimes(2);
});

test("idempotency keys that were dropped from memory are found in storage, and new ids need no storage read", () => {
  const storage = new TestStorage();
  const dedup = CommandDedup.open(storage);
  const record = (index: number, until = 1000) => {
    const entry = commandEntry(index, 0, new Uint8Array(0));
    const origin = originOfCall({ id: `call-${index}`, until });
    dedup.record({ ...entry, data: { ...entry.data, origin } }, resultOf(index));
  };
  const resultOf = (index: number) => (index % 100 === 0 ? `${index}`.repeat(300) : index);
  for (let index = 1; index <= 500; index++) record(index);
  dedup.flush();
  const exec = vi.spyOn(storage.sql, "exec");
  const readsOf = (work: () => void) => {
    dedup.calls.dropStored();
    exec.mockClear();
    work();
    return exec.mock.calls.filter(([query]) => query.startsWith("SELECT")).length;
  };
  expect(readsOf(() => expect(dedup.calls.size).toBe(500))).toBe(0);
  expect(readsOf(() => record(600, 2000))).toBe(0);
  expect(readsOf(() => expect(dedup.calls.outcomeOf("call-7")?.result).toBe(7))).toBe(1);
  expect(readsOf(() => expect(dedup.calls.outcomeOf("call-300")?.result).toBe(resultOf(300)))).toBe(2);
  readsOf(() => dedup.flush());
  expect(CommandDedup.open(storage).calls.outcomeOf("call-400")?.result).toBe(resultOf(400));
  readsOf(() => dedup.flush(1500));
  for (const { calls } of [dedup, CommandDedup.open(storage)])
    expect([calls.size, calls.outcomeOf("call-400"), calls.indexOf("call-600")]).toEqual([1, null, 600]);
});

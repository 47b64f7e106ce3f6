import * as fc from "fast-check";
import { expect, test } from "vitest";
import type { MemberStatus } from "../../../shared/replica/messages.ts";
import type { Machine } from "../../support/virtual/machine.ts";
import { Waiting } from "../../support/virtual/waiting.ts";
import { cluster } from "../../support/virtual/world.ts";

/** Tests that no acknowledged write is lost while members join, leave and fail in random order. */

type Step =
  | { readonly type: "write" | "join" | "heal" }
  | { readonly type: "replace" | "remove" | "crash" | "start" | "cut"; readonly pick: number };

const pick = fc.nat(100);
const step: fc.Arbitrary<Step> = fc.oneof(
  { weight: 6, arbitrary: fc.constant<Step>({ type: "write" }) },
  { weight: 2, arbitrary: fc.constant<Step>({ type: "join" }) },
  { weight: 2, arbitrary: fc.constant<Step>({ type: "heal" }) },
  ...(["replace", "remove", "crash", "start", "start", "cut"] as const).map((type) => ({
    weight: 1,
    arbitrary: pick.map((at): Step => ({ type, pick: at })),
  })),
);

const isRemoved = ({ fatal }: Machine) => (fatal as { code?: string } | null)?.code === "removed";
const compaction = {
  leastEntries: 5,
  leastBytes: 1e9,
  keptEntries: 3,
  keptBytes: 1e9,
  followerPatienceMs: 2000,
};

const write: Step = { type: "write" };
const joins: Step = { type: "join" };
/**
 * A scenario in which all other members are replaced while one member is unreachable. That member then needs a snapshot from
 * a leader that it does not know.
 */
const ALL_OTHERS_REPLACED: [Step[], number] = [
  [
    ...[write, { type: "crash", pick: 35 } as const, write, write, joins, joins, joins, write, write],
    ...([
      { type: "remove", pick: 12 },
      { type: "replace", pick: 13 },
      { type: "remove", pick: 19 },
      { type: "heal" },
      { type: "join" },
    ] as const),
  ],
  21,
];

test("under random membership changes, acknowledged writes stay and all members agree in the end", async () => {
  await fc.assert(
    fc.property(fc.array(step, { minLength: 8, maxLength: 30 }), fc.nat(), async (steps, seed) => {
      const world = await cluster(["A", "B", "C"], { seed, compaction });
      const acknowledged = new Map<string, string>();
      let count = 0;
      const up = () => world.machines.filter((machine) => machine.isUp && !isRemoved(machine));
      const one = <Item>(items: readonly Item[], at: number): Item | undefined => items[at % items.length];

      const take = async (next: Step): Promise<void> => {
        const number = ++count;
        switch (next.type) {
          case "write": {
            const machine = one(up(), number);
            if (machine === undefined) return;
            const written = machine.execute(`SET k${number % 7}=${number}`, { timeoutMs: 1500 });
            // Expect a value for the key only if its latest write was acknowledged, because a failed write may have taken
            // effect too.
            await world.answer(written).then(
              () => acknowledged.set(`k${number % 7}`, String(number)),
              () => acknowledged.delete(`k${number % 7}`),
            );
            return;
          }
          case "join":
          case "replace": {
            const via = one(up(), number);
            if (via === undefined || world.machines.length > 9) return;
            const machine = world.add(`N${number}`, [via.id]);
            machine.compaction = compaction;
            const replaced =
              next.type === "replace" ? one(world.machines.slice(0, -1), next.pick) : undefined;
            machine.joins = replaced === undefined ? {} : { replaces: replaced.id };
            await machine.start();
            return;
          }
          case "remove": {
            const [asked, gone] = [one(up(), number), one(world.machines, next.pick)];
            if (asked === undefined || gone === undefined) return;
            const removal: Waiting<readonly MemberStatus[]> = new Waiting(asked.node.members(gone.id, 3000));
            await world.answer(removal).catch(() => undefined);
            return;
          }
          case "crash":
            one(up(), next.pick)?.crash();
            return;
          case "start": {
            const down = world.machines.filter((machine) => !machine.isUp && !isRemoved(machine));
            await one(down, next.pick)?.start();
            return;
          }
          case "cut": {
            const machine = one(up(), next.pick);
            if (machine !== undefined) world.isolate(machine);
            return;
          }
          case "heal":
            world.heal();
        }
      };

      for (const next of steps) {
        await take(next);
        await world.run(300);
      }
      world.heal();
      for (const machine of world.machines)
        if (!machine.isUp && !isRemoved(machine)) await machine.start().catch(() => undefined);
      await world.until(() => world.leaders.length === 1, 120_000);
      // Wait for pending member replacements to finish, including the leadership transfers that they need.
      await world.run(15_000);
      await world.until(() => world.leaders.length === 1, 120_000);
      await world.answer(world.leader.execute("SET end=1", { timeoutMs: 60_000 }), 90_000);
      const { leader } = world;
      for (const [key, value] of acknowledged)
        expect([key, new TextDecoder().decode(leader.store.get(key)?.value)]).toEqual([key, value]);
      const members = await world.answer(new Waiting(leader.node.members(null, 60_000)), 90_000);
      for (const { id } of members) {
        const machine = world.machine(id);
        await world.until(() => machine.raft.appliedIndex >= leader.raft.commitIndex, 120_000);
        expect([...machine.store.dump()]).toEqual([...leader.store.dump()]);
      }
      for (const { id, fatal } of world.machines) {
        if (fatal !== null) expect([id, (fatal as { code?: string }).code]).toEqual([id, "removed"]);
      }
    }),
    { numRuns: 25, examples: [ALL_OTHERS_REPLACED] },
  );
});

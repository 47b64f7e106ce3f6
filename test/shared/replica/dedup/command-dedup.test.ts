import * as fc from "fast-check";
import { expect, test } from "vitest";
import { CommandDedup } from "../../../../shared/replica/dedup/command-dedup.ts";
import { CrashingStorage } from "../../../../sim/cluster/crashing-storage.ts";
import { origin } from "../../../support/virtual/entries.ts";

const open = () => CommandDedup.open(new CrashingStorage());
const has = (dedup: CommandDedup, sequences: readonly number[], boot = 1) =>
  sequences.filter((sequence) => dedup.has({ node: "N", boot, sequence }));

test("deduplication recognises exactly the commands that were applied", () => {
  const dedup = open();
  for (const sequence of [5, 3, 9, 4]) dedup.add(origin(sequence));
  expect(has(dedup, [0, 1, 2, 3, 4, 5, 6, 7, 8, 9, 10])).toEqual([3, 4, 5, 9]);
  expect(dedup.has({ node: "M", boot: 1, sequence: 3 })).toBe(false);
});

test("every sequence number below the sender's oldest pending one (the floor) counts as a duplicate", () => {
  const dedup = open();
  dedup.add(origin(2));
  dedup.add(origin(8, { floor: 6 }));
  expect(has(dedup, [0, 1, 2, 3, 4, 5, 6, 7, 8, 9])).toEqual([0, 1, 2, 3, 4, 5, 8]);
});

test("deduplication drops a delayed command if it has seen a command from a later start of the same node", () => {
  const dedup = open();
  dedup.add(origin(7, { boot: 2 }));
  expect(has(dedup, [1, 7], 1)).toEqual([1, 7]);
  expect(has(dedup, [1, 7], 2)).toEqual([7]);
  expect(has(dedup, [1, 7], 3)).toEqual([]);
  dedup.add(origin(1, { boot: 3 }));
  expect(has(dedup, [1, 7], 2)).toEqual([1, 7]);
  expect(has(dedup, [1, 7], 3)).toEqual([1]);
});

const sequences = 40;
const history = fc.array(
  fc.record({
    node: fc.constantFrom("A", "B"),
    boot: fc.integer({ min: 1, max: 3 }),
    sequence: fc.integer({ min: 1, max: sequences }),
    floor: fc.integer({ min: 0, max: sequences }),
  }),
  { maxLength: 120 },
);

/** A simple reference model: the set of applied commands, and the floor below which all are finished. */
class Model {
  readonly #dedup = new Map<string, { boot: number; applied: Set<number>; floor: number }>();

  has({ node, boot, sequence }: { node: string; boot: number; sequence: number }): boolean {
    const session = this.#dedup.get(node);
    if (session === undefined || session.boot < boot) return false;
    return session.boot > boot || session.applied.has(sequence) || sequence < session.floor;
  }

  add({
    node,
    boot,
    sequence,
    floor,
  }: {
    node: string;
    boot: number;
    sequence: number;
    floor: number;
  }): void {
    let session = this.#dedup.get(node);
    if (session?.boot !== boot) session = { boot, applied: new Set(), floor: 0 };
    session.applied.add(sequence);
    session.floor = Math.max(session.floor, floor);
    this.#dedup.set(node, session);
  }
}

test("deduplication agrees with a reference model for any command order, in memory and in storage", {
  tags: "long",
}, async () => {
  await fc.assert(
    fc.property(history, fc.nat(120), (origins, flushAfter) => {
      const storage = new CrashingStorage();
      const dedup = CommandDedup.open(storage);
      const model = new Model();
      const agree = (one: CommandDedup) => {
        for (const node of ["A", "B"]) {
          for (const boot of [1, 2, 3]) {
            for (let sequence = 0; sequence <= sequences + 1; sequence++) {
              const asked = { node, boot, sequence };
              expect(one.has(asked)).toBe(model.has(asked));
            }
          }
        }
      };
      origins.forEach((one, at) => {
        // Record only commands that are not duplicates, as the applier does.
        if (!dedup.has(one)) {
          dedup.add(one);
          model.add(one);
        }
        if (at === flushAfter) storage.transactionSync(() => dedup.flush());
      });
      agree(dedup);
      storage.transactionSync(() => dedup.flush());
      const reopened = CommandDedup.open(storage);
      agree(reopened);
      expect(reopened.dump()).toEqual(dedup.dump());
    }),
    { numRuns: 60 },
  );
});

test("deduplication stores consecutive sequence numbers as one range", () => {
  const dedup = open();
  const order = [...Array(1000).keys()].sort((a, b) => ((a * 7919) % 1009) - ((b * 7919) % 1009));
  for (const sequence of order) dedup.add(origin(sequence + 1));
  expect(dedup.dump()).toEqual([["N", { boot: 1, applied: [[1, 1000]] }]]);
});

test("deduplication records that were not synced are lost in a crash", async () => {
  const storage = new CrashingStorage();
  const dedup = CommandDedup.open(storage);
  dedup.add(origin(1));
  storage.transactionSync(() => dedup.flush());
  await storage.sync();
  dedup.add(origin(2));
  storage.transactionSync(() => dedup.flush());
  const after = CommandDedup.open(storage.crash(() => 0, "none"));
  expect(has(after, [1, 2])).toEqual([1]);
});

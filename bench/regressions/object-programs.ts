import assert from "node:assert/strict";
import { VirtualDurableObjects } from "../virtual/durable-objects.ts";
import { awakeMs, now } from "../virtual/time.ts";
import type { Program, Waits } from "./program.ts";
import { inParallel } from "./program.ts";

const RECORD_BYTES = 5000;
const SIZES = [
  ["10 kB", 2],
  ["2 MB", 400],
] as const;
const BUSY_COMMANDS = 2000;
const BUSY_CALLERS = 25;
const WAKEUPS = 30;
const COMMANDS_PER_WAKEUP = 10;

interface State {
  readonly records: Map<number, { readonly note: string; visits: number }>;
}

const DEFINITION = {
  initial: (): State => ({ records: new Map() }),
  commands: {
    fill({ records }: State, count: number): void {
      for (let id = 0; id < count; id++)
        records.set(id, { note: `${id}`.padEnd(RECORD_BYTES, "x"), visits: 0 });
    },
    visit: ({ records }: State, id: number): number => ++records.get(id)!.visits,
  },
};

interface Group {
  fill(count: number): Promise<void>;
  visit(id: number): Promise<number>;
}

/** One group on Durable Objects: a state machine or an object, small or large, busy or mostly asleep. */
export const OBJECT_PROGRAMS: readonly Program[] = (["State machine", "Object"] as const).flatMap((kind) =>
  SIZES.flatMap((size) => [true, false].map((isBusy) => programOf(kind, size, isBusy))),
);

function programOf(
  kind: "State machine" | "Object",
  [size, records]: (typeof SIZES)[number],
  isBusy: boolean,
): Program {
  const name = [kind, size, isBusy ? "busy" : "mostly asleep"].join(", ");
  return {
    name,
    async prepare(product) {
      const machine =
        kind === "Object" ? product.defineObject(DEFINITION) : product.defineStateMachine(DEFINITION);
      const platform = new VirtualDurableObjects(product, machine);
      // The host remembers a member's failures by its name, so each program needs its own.
      const group = platform.getByName(name.replaceAll(/\W+/g, "-")) as Group;
      let visits = 0;
      const visit = async (count: number, callers: number): Promise<number> => {
        const start = now();
        await inParallel(count, callers, async () => assert.ok((await group.visit(visits++ % records)) > 0));
        return now() - start;
      };
      await group.fill(records);
      await visit(BUSY_COMMANDS, BUSY_CALLERS);
      if (!isBusy) await platform.evict();
      return {
        meter: platform.meter,
        async run(): Promise<Waits> {
          if (isBusy) return { timeMs: await visit(BUSY_COMMANDS, BUSY_CALLERS) };
          const awakeBefore = awakeMs();
          let timeMs = 0;
          for (let wakeup = 0; wakeup < WAKEUPS; wakeup++) {
            timeMs += await visit(COMMANDS_PER_WAKEUP, 1);
            await platform.evict();
          }
          return { timeMs, awakeMs: awakeMs() - awakeBefore };
        },
      };
    },
  };
}

import { expect, test } from "vitest";
import type { MemoryStateMachine } from "../../shared/programs/define-state-machine.ts";
import { defineStateMachine } from "../../shared/programs/define-state-machine.ts";
import type { Clients, HistoryRecord, Operation } from "../../sim/checkers/history.ts";
import { invariantNames } from "../../sim/invariants/violation.ts";
import type { Random } from "../../sim/random.ts";
import { simulate } from "../../sim/simulate.ts";

type State = { total: number };
type Machine = MemoryStateMachine<State>;
const initial = (): State => ({ total: 1 });
const add = (state: State, by: number) => (state.total = (state.total + by) % 1_000_003);
const square = (state: State) => (state.total = state.total ** 2 % 1_000_003);

const first = defineStateMachine({ initial, commands: { add } });
const second = defineStateMachine({ initial, commands: { add, square: { since: 2, handle: square } } });

/**
 * Skip the liveness check. It requires every node to execute requests at the end, but a node on the old program version may
 * reject the new command.
 */
const watched = invariantNames.filter((name) => name !== "liveness");

/** Clients that send the new version's command from the start of the run. */
class Askers implements Clients<Machine, Operation<Machine>> {
  readonly count = 3;
  /** How often the new command was executed. */
  squares = 0;

  next(_client: number, random: Random): Operation<Machine> {
    const command =
      random.int(0, 1) === 0 ? second.commands.square() : second.commands.add(random.int(1, 99));
    return { type: "command", ...command };
  }

  answered({ operation, outcome }: HistoryRecord<Operation<Machine>>): void {
    if (operation.name === "square" && outcome.type === "ok") this.squares++;
  }

  judge(): string | null {
    return null;
  }

  dump({ state }: Machine): string {
    return String(state.total);
  }
}

test("nodes that are upgraded one at a time under faults apply the log identically", async () => {
  let squares = 0;
  for (let seed = 1; seed <= 12; seed++) {
    const clients = new Askers();
    // The first `oldStarts` node starts use the old program version. Nodes restart many times in a run, so they upgrade
    // gradually.
    const oldStarts = 5 + (seed % 10);
    let starts = 0;
    const create = () => (starts++ < oldStarts ? first : second).create();
    const { violation } = await simulate<Machine, Operation<Machine>>(create, clients, { seed, watched });
    expect(violation, `seed ${seed}`).toBeNull();
    squares += clients.squares;
  }
  expect(squares).toBeGreaterThan(500);
});

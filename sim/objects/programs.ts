import { RaftLiteError } from "../../shared/errors.ts";
import type { MemoryStateMachine } from "../../shared/programs/define-state-machine.ts";
import { defineStateMachine } from "../../shared/programs/define-state-machine.ts";
import { defineObject } from "../../shared/programs/objects/define-object.ts";
import type { Migration } from "../../shared/programs/objects/object-program.ts";
import type { StateMachine } from "../../shared/replica/state-machine/state-machine.ts";

/**
 * The releases of one program, which keeps registers:
 *
 *     0  defineStateMachine, with one value for each register
 *     1  defineObject; a migration makes a list of the newest values, and a write may set a timer
 *     2  other handlers
 *     3  a migration moves the lists to another field, and would lose them if it ran twice
 */
export const LAST_RELEASE = 3;

interface RegisterCell {
  readonly value: string;
  readonly at: Date;
  readonly luck: number;
}

/** The test program's state. Each release keeps its registers in one of `values`, `lists` and `shelves`. */
interface State {
  values?: Map<string, string>;
  lists?: Map<string, RegisterCell[]>;
  shelves?: Map<string, RegisterCell[]>;
  /** The due time of each timer. */
  timers?: Map<string, number>;
}

export interface ProgramResult {
  /** The register's value before a swap. */
  readonly before?: string;
  /** How many timers are set after the command. */
  readonly timers: number;
}

/** Settings that the test program's handlers read from outside the replicated state. */
export interface ProgramSettings {
  /** The share of the swaps that throw halfway. */
  throwRate: number;
  /** The share of the swaps that set or clear a timer. */
  timerRate: number;
  /** The longest delay of such a timer. */
  maxTimerMs: number;
}

const LEGACY = defineStateMachine({
  initial: (): State => ({ values: new Map() }),
  commands: {
    swap(state, [key, value]: readonly [string, string]): ProgramResult {
      const before = state.values!.get(key) ?? "";
      state.values!.set(key, value);
      return { before, timers: 0 };
    },
  },
});

const cellOf = (value: string): RegisterCell => ({ value, at: new Date(), luck: Math.random() });
const listsOf = (state: State) => (state.shelves ?? state.lists)!;

const MIGRATIONS: readonly Migration[] = [
  {
    tag: "lists",
    up(state: State) {
      state.lists = new Map(
        [...state.values!].map(([key, value]) => [key, [{ value, at: new Date(0), luck: 0.5 }]]),
      );
      state.timers = new Map();
      delete state.values;
    },
  },
  {
    tag: "shelves",
    up(state: State) {
      state.shelves = state.lists!;
      delete state.lists;
    },
  },
];

function defineRelease(release: number, hasLegacy: boolean, settings: ProgramSettings) {
  const field = release < 3 ? "lists" : "shelves";
  return defineObject({
    initial: (): State => ({ [field]: new Map(), timers: new Map() }),
    commands: {
      swap(state, [key, value]: readonly [string, string]): ProgramResult {
        const list = state[field]!.get(key) ?? [];
        const before = list.at(-1)?.value ?? "";
        list.push(cellOf(value));
        if (release === 1) state[field]!.set(key, list.slice(-2));
        else
          state[field]!.set(key, list)
            .get(key)!
            .splice(0, list.length - 3);
        if (Math.random() < settings.timerRate) {
          if (Math.random() < 0.2) state.timers!.delete(key);
          else
            state
              .timers!.set(crypto.randomUUID()[0]!, Date.now() + Math.random() * settings.maxTimerMs)
              .set(key, Date.now() + settings.maxTimerMs);
        }
        if (Math.random() < settings.throwRate)
          throw Math.random() < 0.5
            ? new RaftLiteError("unlucky", "no", { status: 409 })
            : new Error("a bug");
        return { before, timers: state.timers!.size };
      },
      arm: (state, afterMs: number): ProgramResult => ({
        timers: state.timers!.set("last", Date.now() + afterMs).size,
      }),
      expire(state): ProgramResult {
        for (const [name, at] of state.timers!) if (at <= Date.now()) state.timers!.delete(name);
        return { timers: state.timers!.size };
      },
    },
    alarmAt: dueTimeOf,
    migrations: MIGRATIONS.slice(0, release < 3 ? 1 : 2),
    ...(hasLegacy && { legacy: LEGACY }),
  });
}

/** The command encoders, which are the same for all releases. */
export const { commands: COMMANDS } = defineRelease(1, false, { throwRate: 0, timerRate: 0, maxTimerMs: 0 });

export function createRelease(release: number, hasLegacy: boolean, settings: ProgramSettings): StateMachine {
  return (release === 0 ? LEGACY : defineRelease(release, hasLegacy, settings)).create();
}

export function stateOf(machine: StateMachine): State {
  return (machine as MemoryStateMachine<State>).state;
}

/** Returns the due time of the earliest timer, or Infinity if no timer is set. */
export function dueTimeOf({ timers }: State): number {
  return Math.min(...timers!.values());
}

/**
 * Reads all registers, and deliberately reorders each list, to test that a read's mutations are discarded. If they were
 * kept, the next swap would return a wrong value.
 */
export function readRegisters(machine: StateMachine): Record<string, string> {
  const state = stateOf(machine);
  if (state.values !== undefined) return Object.fromEntries(state.values);
  const registers = Object.fromEntries([...listsOf(state)].map(([key, list]) => [key, list.at(-1)!.value]));
  for (const list of listsOf(state).values()) list.sort((one, other) => one.luck - other.luck);
  return registers;
}

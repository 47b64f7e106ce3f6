import { stateToText } from "../../util/state-text.ts";
import type { Moment } from "../deterministic-run.ts";
import type { LegacyProgram } from "./legacy-state.ts";
import { Mirror } from "./mirror.ts";

/** Brings a state one step forward, by changing it. */
export interface Migration {
  /** Names the migration in every state that has had it. It must never change. */
  readonly tag: string;
  // biome-ignore lint/suspicious/noExplicitAny: the state has the shape of an earlier version of the program.
  readonly up: (state: any) => unknown;
}

/** A definition that `defineObject` has checked. */
export interface ObjectProgram {
  readonly initial: () => unknown;
  readonly handlers: ReadonlyMap<string, (state: never, argument: never, at: Moment) => unknown>;
  readonly alarmAt: ((state: never) => unknown) | undefined;
  readonly migrations: readonly Migration[];
  readonly legacy: LegacyProgram | undefined;
  readonly maxStateBytes: number;
}

/** Throws for a promise, which a function that is not `async` can return too. */
export function refusePromise<Value>(what: string, value: Value): Value {
  if (!(value instanceof Promise)) return value;
  value.catch(() => undefined);
  throw new TypeError(`${what} is asynchronous, and must not wait for anything`);
}

/** The migrations that a state with these tags has not had. */
export function missingMigrations({ migrations }: ObjectProgram, tags: readonly string[]): Migration[] {
  return migrations.filter(({ tag }) => !tags.includes(tag));
}

export function migrate(state: unknown, { tag, up }: Migration): void {
  try {
    const before = textOf(state);
    const result = refusePromise("it", up(state));
    if (before !== null && isReplacement(result, state, before))
      throw new TypeError("it has returned a new state, and must change the one that it is given");
  } catch (cause) {
    throw new Error(`the migration "${tag}" failed: ${cause instanceof Error ? cause.message : cause}`, {
      cause,
    });
  }
}

/** An arrow function returns its last assignment. So only a new object beside an unchanged state shows the mistake. */
function isReplacement(result: unknown, state: unknown, textBefore: string): boolean {
  if (Object(result) !== result || Object.getPrototypeOf(result) !== Object.getPrototypeOf(state))
    return false;
  // An object of the state is written as a reference the second time.
  return textOf(state) === textBefore && !/\{"\$same":\d+\}\]$/.test(textOf([state, result]) ?? "");
}

/** null: it is no plain data. */
function textOf(value: unknown): string | null {
  try {
    return [...stateToText(value)].join("");
  } catch {
    return null;
  }
}

/** Changes `state`, and returns a mirror of the result. Each migration gets a copy of the constants that the last one has used. */
export function migrateAll(state: unknown, migrations: readonly Migration[]): Mirror {
  let current = state;
  for (const [at, migration] of migrations.entries()) {
    if (at > 0) current = copyIfPlain(current);
    migrate(current, migration);
  }
  return Mirror.of(current);
}

export function haveSameState(one: Mirror, other: Mirror): boolean {
  return JSON.stringify([...one.dump()]) === JSON.stringify([...other.dump()]);
}

/** The state of a legacy program may need several migrations to become plain data. */
function copyIfPlain(state: unknown): unknown {
  try {
    return Mirror.of(state).openForMigration();
  } catch {
    return state;
  }
}

/** When the alarm of a state is due; null: never. `open` is not called for a program without alarms. */
export function alarmTimeOf({ alarmAt }: ObjectProgram, state: Pick<Mirror, "open">): number | null {
  if (alarmAt === undefined) return null;
  const time = refusePromise("alarmAt", alarmAt(state.open() as never)) ?? null;
  const ms = time instanceof Date ? time.getTime() : time;
  // `Math.min()` of nothing is Infinity.
  if (ms === null || ms === Number.POSITIVE_INFINITY) return null;
  if (typeof ms === "number" && !Number.isNaN(ms)) return Math.max(0, Math.ceil(ms));
  throw new TypeError(
    `alarmAt returned ${typeof ms === "number" ? ms : `a ${typeof ms}`}: it must return a time in milliseconds, or null`,
  );
}

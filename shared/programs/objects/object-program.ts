import { messageOf } from "../../errors.ts";
import { stateToText } from "../../util/state-text.ts";
import type { Moment } from "../deterministic-run.ts";
import type { LegacyProgram } from "./legacy-state.ts";
import { Mirror } from "./mirror.ts";

/** Upgrades a state by one step, mutating it in place. */
export interface Migration {
  /** The migration's id, which is stored with every migrated state. It must never change. */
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

/**
 * Returns `value`, or throws if it is a promise. The value is checked because even a function without `async` can return a
 * promise.
 */
export function refusePromise<Value>(what: string, value: Value): Value {
  if (!(value instanceof Promise)) return value;
  value.catch(() => undefined);
  throw new TypeError(`${what} is asynchronous, and must not wait for anything`);
}

export function tagsOf({ migrations }: ObjectProgram): string[] {
  return migrations.map(({ tag }) => tag);
}

/** Returns the migrations that have not been applied to a state with these tags. */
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
    throw new Error(`the migration "${tag}" failed: ${messageOf(cause)}`, {
      cause,
    });
  }
}

/**
 * Whether a migration mistakenly returned a new state instead of mutating its argument. Returning an object is not enough to
 * tell, because `(state) => (state.tags = {})` is correct and returns one. So the state must also be unchanged, and the
 * result must not be part of it.
 */
function isReplacement(result: unknown, state: unknown, textBefore: string): boolean {
  if (Object(result) !== result || Object.getPrototypeOf(result) !== Object.getPrototypeOf(state))
    return false;
  // The regular expression tests whether the result is part of the state. In that case, serializing `[state, result]` ends
  // with a `$same` back reference instead of the result.
  return textOf(state) === textBefore && !/\{"\$same":\d+\}\]$/.test(textOf([state, result]) ?? "");
}

/** Serializes a value. Returns null if it is not plain data. */
function textOf(value: unknown): string | null {
  try {
    return [...stateToText(value)].join("");
  } catch {
    return null;
  }
}

/**
 * Runs the migrations, mutating `state`, and returns a `Mirror` of the result. The state is copied between migrations.
 * Otherwise, if one migration inserted a module-level constant into the state, the next could mutate that constant.
 */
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

/**
 * Returns a copy of the state, or the state itself if it is not plain data. That is not an error yet: a legacy state may
 * hold class instances that only a later migration removes.
 */
function copyIfPlain(state: unknown): unknown {
  try {
    return Mirror.of(state).open();
  } catch {
    return state;
  }
}

/** When the alarm of a state is due; null: never. `open` is not called for a program without alarms. */
export function alarmTimeOf({ alarmAt }: ObjectProgram, state: Pick<Mirror, "open">): number | null {
  if (alarmAt === undefined) return null;
  const time = refusePromise("alarmAt", alarmAt(state.open() as never)) ?? null;
  const ms = time instanceof Date ? time.getTime() : time;
  // Infinity means no alarm, so that `alarmAt` can return `Math.min(...deadlines)`, which is Infinity for an empty list.
  if (ms === null || ms === Number.POSITIVE_INFINITY) return null;
  if (typeof ms === "number" && !Number.isNaN(ms)) return Math.max(0, Math.ceil(ms));
  throw new TypeError(
    `alarmAt returned ${typeof ms === "number" ? ms : `a ${typeof ms}`}: it must return a time in milliseconds, or null`,
  );
}

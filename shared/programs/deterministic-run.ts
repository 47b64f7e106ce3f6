import type { LogIndex } from "../raft/types.ts";
import { SeededRandom, seedOf } from "../replica/state-machine/entry-random.ts";
import type { LogEntry } from "../storage/entry.ts";
import { isOffStack } from "./call-stack.ts";

/** A command's timestamp and position in the log. */
export interface Moment {
  /**
   * Milliseconds since the epoch, according to the leader that appended the command. Never decreases from one entry to the
   * next.
   */
  readonly time: number;
  /**
   * The Raft index of the command's entry. It is unique only within one group or cluster, and starts again in a copy, so do
   * not store it as an ID. Keep a counter in the state instead.
   */
  readonly index: LogIndex;
}

/**
 * A handler's only permitted input besides its state and argument. The random values are the same on every node and on every
 * replay. A `defineObject` handler runs only once, and gets the platform's own.
 */
export interface CommandMoment extends Moment {
  /** A deterministic replacement for `Math.random`. */
  readonly random: () => number;
  /** A deterministic replacement for `crypto.randomUUID`. */
  readonly randomUUID: () => string;
}

/**
 * A handler's deterministic clock advances by one millisecond after this many readings, so that a loop that waits for the
 * clock terminates.
 */
const READINGS_PER_MS = 100_000;

/** The time and the random numbers of one call of a handler or of `initial`. */
class Run {
  /** The entry being applied; null while `initial` runs. */
  readonly #entry: LogEntry | null;
  #readings = 0;
  #ofMoment: SeededRandom | undefined;
  #ofGlobals: SeededRandom | undefined;

  constructor(entry: LogEntry | null) {
    this.#entry = entry;
  }

  now(): number {
    return (this.#entry?.data.time ?? 0) + Math.floor(this.#readings++ / READINGS_PER_MS);
  }

  get ofMoment(): SeededRandom {
    this.#ofMoment ??= this.#random("moment");
    return this.#ofMoment;
  }

  /**
   * The generator behind `Math.random` and the other global random functions. A logger or another library may call those on
   * only one node. `CommandMoment` has a separate generator, so such calls cannot make its numbers differ between nodes.
   */
  get ofGlobals(): SeededRandom {
    this.#ofGlobals ??= this.#random("globals");
    return this.#ofGlobals;
  }

  #random(use: string): SeededRandom {
    return new SeededRandom(`${this.#entry === null ? "initial" : seedOf(this.#entry)} ${use}`);
  }
}

let running: Run | null = null;

const realNow = Date.now;
/** The real time at which `running` was last known to be executing. */
let runningAt = 0;

/**
 * Returns the handler run that is executing, or null. `running` may be stale: Cloudflare Workers terminate a script at the
 * CPU limit without running `finally`, and keep the isolate. So this function checks that the run is still on the stack. The
 * check is slow, and is done at most once per millisecond.
 */
function currentRun(): Run | null {
  if (running !== null && realNow() !== runningAt) endTerminatedRun();
  return running;
}

function endTerminatedRun(): void {
  if (isOffStack(runWithGlobals)) restoreGlobals();
  else runningAt = realNow();
}

function restoreGlobals(): void {
  for (const replacement of REPLACEMENTS) replacement.remove();
  running = null;
}

/**
 * Builds a handler's `CommandMoment`. Its functions are not enumerable, so that it looks like plain `{ time, index }` data.
 * Programs compare `Moment` values and store them in their state, and a function there could not be serialized.
 */
export function momentOf(entry: LogEntry): CommandMoment {
  const moment = { time: entry.data.time, index: entry.index };
  Object.defineProperty(moment, "random", RANDOM);
  return Object.defineProperty(moment, "randomUUID", RANDOM_UUID) as CommandMoment;
}

const RANDOM = { value: () => randomOfMoment().fraction() };
const RANDOM_UUID = { value: () => randomOfMoment().uuid() };

function randomOfMoment(): SeededRandom {
  const run = currentRun();
  if (run === null) throw new TypeError("random and randomUUID work only while the handler runs");
  return run.ofMoment;
}

type Method = (...given: never[]) => unknown;

/**
 * Replaces one global function while a handler runs. Afterwards it restores the previous function, so fake timers and spies
 * survive. Outside a handler the replacement calls the original, because a library may have kept a reference to the
 * replacement.
 */
class ReplacedGlobal {
  readonly #name: string;
  readonly #make: (original: Method) => Method;
  #holder: Record<string, Method> | null = null;
  #original: Method | undefined;
  #replacement: Method | undefined;

  constructor(name: string, make: (original: Method) => Method) {
    this.#name = name;
    this.#make = make;
  }

  install(object: object | undefined): void {
    const name = this.#name;
    // Replace the method on the object in the prototype chain that owns it. Shadowing an inherited method would mean adding
    // and deleting a property for each command, which is slow.
    let holder = (object ?? null) as Record<string, Method> | null;
    while (holder !== null && !Object.hasOwn(holder, name)) holder = Object.getPrototypeOf(holder);
    const original = holder?.[name];
    if (holder === null || original === undefined) return;
    if (original !== this.#original) this.#replacement = this.#make(original);
    this.#original = original;
    try {
      this.#holder = holder;
      holder[name] = this.#replacement!;
    } catch {
      this.#holder = null;
      // The global cannot be replaced, because it is frozen, as under Node's --frozen-intrinsics. Handlers that are
      // deterministic by themselves still work.
    }
  }

  remove(): void {
    if (this.#holder !== null) this.#holder[this.#name] = this.#original!;
    this.#holder = null;
  }
}

function method(name: string, inRun: (run: Run, argument: never) => unknown): ReplacedGlobal {
  return new ReplacedGlobal(
    name,
    (original) =>
      function (this: unknown, ...given) {
        const run = currentRun();
        return run === null ? original.apply(this, given) : inRun(run, given[0]!);
      },
  );
}

const dateProxies = new WeakMap<Method, Method>();

/** Wraps `Date` in a Proxy, which creates ordinary dates and preserves `instanceof` and the static methods. */
function proxyOfDate(original: Method): Method {
  const proxy: Method =
    dateProxies.get(original) ??
    new Proxy(original, {
      construct(target, given, derived) {
        const run = given.length > 0 ? null : currentRun();
        return Reflect.construct(
          target,
          run === null ? given : [run.now()],
          derived === proxy ? target : derived,
        );
      },
      apply(target) {
        const run = currentRun();
        return run === null ? target() : dateText(run.now());
      },
    });
  dateProxies.set(original, proxy);
  return proxy;
}

/** Formats `time` as `Date()` does, but always in UTC, because the nodes' time zones may differ. */
function dateText(time: number): string {
  const [weekday, day, month, year, clock] = new Date(time).toUTCString().split(/,? /);
  return `${weekday} ${month} ${day} ${year} ${clock} GMT+0000 (Coordinated Universal Time)`;
}

const dateNow = method("now", (run) => run.now());
const performanceNow = method("now", (run) => run.now());
const mathRandom = method("random", (run) => run.ofGlobals.fraction());
const randomUuid = method("randomUUID", (run) => run.ofGlobals.uuid());
const randomValues = method("getRandomValues", (run, array: ArrayBufferView) => {
  run.ofGlobals.fill(new Uint8Array(array.buffer, array.byteOffset, array.byteLength));
  return array;
});
const dateClass = new ReplacedGlobal("Date", proxyOfDate);
/**
 * Replaces `Date.prototype.constructor` with the same Proxy as the global `Date`, so that `date.constructor === Date` stays
 * true.
 */
const dateConstructor = new ReplacedGlobal("constructor", proxyOfDate);
const REPLACEMENTS = [
  dateNow,
  performanceNow,
  mathRandom,
  randomUuid,
  randomValues,
  dateClass,
  dateConstructor,
];

/**
 * Calls `work` with the global clocks and random numbers derived from `entry`. If `entry` is null, the time is 0 and the
 * random sequence is fixed. `work` is synchronous, so no other code sees the replaced globals.
 */
export function runDeterministically<Result>(entry: LogEntry | null, work: () => Result): Result {
  if (running !== null) endTerminatedRun();
  return runWithGlobals(entry, work);
}

function runWithGlobals<Result>(entry: LogEntry | null, work: () => Result): Result {
  const outer = running;
  runningAt = realNow();
  running = new Run(entry);
  try {
    if (outer === null) {
      const { crypto, performance } = globalThis;
      dateNow.install(Date);
      performanceNow.install(performance);
      mathRandom.install(Math);
      randomUuid.install(crypto);
      randomValues.install(crypto);
      dateConstructor.install(Date.prototype);
      dateClass.install(globalThis);
    }
    return work();
  } finally {
    if (outer === null) restoreGlobals();
    else running = outer;
  }
}

import type { Model } from "../../checkers/linearizability.ts";
import type { StoreAnswer, StoreCall, WriteAnswer, WriteStepResult } from "./operation.ts";
import type {
  PreparedCondition,
  PreparedInput,
  PreparedObject,
  PreparedStep,
  PreparedWrite,
} from "./prepared.ts";
import { ABSENT, foundBy } from "./prepared.ts";
import type { Revisions } from "./revisions.ts";

/** The model's intermediate state between the individual operations of one write command. */
interface PartialState {
  readonly values: string;
  readonly refused: boolean;
}

/**
 * The sequential model of a few keys that are checked together for linearizability. A state is a string with one character
 * for each key's value, and a final character that is a counter. The responses reveal the revisions of most writes, and the
 * counter says how many of those writes have been applied. Only the next write in revision order is accepted, so the search
 * has few orders to try.
 */
export class Directory implements Model<PreparedInput, StoreAnswer> {
  readonly initial: string;
  readonly #object: PreparedObject;
  readonly #revisions: Revisions;
  /** The number of keys. It is also the position of the change counter in a state string. */
  readonly #size: number;

  constructor(object: PreparedObject, revisions: Revisions) {
    this.#object = object;
    this.#revisions = revisions;
    this.#size = object.keys.length;
    this.initial = String.fromCharCode(...object.keys.map(() => ABSENT), 0);
  }

  isRead({ type }: PreparedInput, output: StoreAnswer): boolean {
    return type === "read" || (output as WriteAnswer).results.every(({ changed }) => changed === false);
  }

  apply(
    state: string,
    input: PreparedInput,
    output: StoreAnswer | undefined,
    now: number,
  ): readonly string[] {
    const rank = state.charCodeAt(this.#size);
    if (input.type === "read") {
      const isThen = input.upTo === null || input.upTo === rank;
      return isThen && input.seen.every(({ place, value }) => state.charCodeAt(place) === value)
        ? [state]
        : [];
    }
    if (input.rank !== null && input.rank !== rank) return [];
    const next = String.fromCharCode(input.rank === null ? rank : rank + 1);
    const states = new Set<string>();
    for (const { values } of this.#outcomes(state, input, output as WriteAnswer | undefined)) {
      if (!this.#losesWhatIsNeeded(state, values, rank, now)) states.add(values + next);
    }
    return [...states];
  }

  describe(state: string): string {
    const { keys, values } = this.#object;
    return keys.map((key, place) => `${key}: ${values[state.charCodeAt(place)]?.text}`).join(", ");
  }

  /** Whether the call `later` observes a value from one of the states. */
  findsAgain(states: readonly string[], later: StoreCall): boolean {
    const { keys, values } = this.#object;
    return foundBy(later).some(({ key, value }) => {
      const place = keys.indexOf(key);
      return states.some((state) => values[state.charCodeAt(place)]?.text === value);
    });
  }

  #outcomes(
    state: string,
    { atomic, steps }: PreparedWrite,
    answer: WriteAnswer | undefined,
  ): PartialState[] {
    const start: PartialState = { values: state.slice(0, this.#size), refused: false };
    const results = answer?.results;
    const isRolledBack = atomic && results?.some(({ ok }) => !ok);
    let outcomes = [start];
    steps.forEach((step, at) => {
      outcomes = outcomes.flatMap((partial) =>
        this.#step(partial, step, isRolledBack ? undefined : results?.[at]),
      );
    });
    if (!atomic) return outcomes;
    if (isRolledBack) {
      return outcomes.some(({ refused }) => refused) && this.#showsIndexes(start, steps, results)
        ? [start]
        : [];
    }
    return outcomes.map((partial) => (partial.refused ? start : partial));
  }

  /**
   * Returns the possible outcomes of one put or delete in a write. A compare-and-set can have two outcomes: if no response
   * revealed the key's current revision, it may have succeeded or failed.
   */
  #step(partial: PartialState, step: PreparedStep, result: WriteStepResult | undefined): PartialState[] {
    if (step.type === "delete-under") {
      const present = step.places.filter((place) => partial.values.charCodeAt(place) !== ABSENT);
      if (result !== undefined && !(result.ok && fits(result.changed, present.length > 0))) return [];
      return [present.reduce((led, place) => withValue(led, place, ABSENT), partial)];
    }
    const current = partial.values.charCodeAt(step.place);
    if (step.type === "delete" && current === ABSENT) {
      const maySucceed = result === undefined || (result.ok && fits(result.changed, false));
      const mayFail = result === undefined || (!result.ok && this.#hasIndex(current, result.index));
      return [
        ...(maySucceed && step.ifAbsent !== "fails" ? [partial] : []),
        ...(mayFail && step.ifAbsent !== "succeeds" ? [{ ...partial, refused: true }] : []),
      ];
    }
    const holds = this.#holds(current, step.on);
    const outcomes: PartialState[] = [];
    if (holds !== false && (result === undefined || (result.ok && fits(result.changed, true)))) {
      outcomes.push(withValue(partial, step.place, step.type === "put" ? step.value : ABSENT));
    }
    if (holds !== true && (result === undefined || (!result.ok && this.#hasIndex(current, result.index)))) {
      outcomes.push({ ...partial, refused: true });
    }
    return outcomes;
  }

  /** Returns whether the condition holds for the current value, or null if that is unknown. */
  #holds(current: number, on: PreparedCondition): boolean | null {
    if (on === null) return true;
    if ("value" in on) return current === on.value;
    if (current === ABSENT || on.index === 0) return current === ABSENT && on.index === 0;
    const revision = this.#object.values[current]?.revision ?? null;
    if (revision !== null) return revision === on.index;
    return this.#revisions.writerOf(on.index) === null ? null : false;
  }

  #hasIndex(current: number, index: number | null): boolean {
    return index === null || this.#holds(current, { index }) !== false;
  }

  /** Checks the response to a batch that was rolled back: it must show the indexes that the keys had before the batch. */
  #showsIndexes(
    { values }: PartialState,
    steps: readonly PreparedStep[],
    results: readonly WriteStepResult[] = [],
  ): boolean {
    return steps.every((step, at) => {
      const index = results[at]?.index ?? null;
      if (step.type === "delete-under") return index === null || index === 0;
      return this.#hasIndex(values.charCodeAt(step.place), index);
    });
  }

  /**
   * Whether a state change overwrites a value that a later call observes. If only one write wrote that value, it cannot come
   * back, so the search can prune the state.
   */
  #losesWhatIsNeeded(before: string, after: string, rank: number, now: number): boolean {
    for (let place = 0; place < this.#size; place++) {
      const value = before.charCodeAt(place);
      if (value === after.charCodeAt(place)) continue;
      const { neededUntil = 0, neededAt = 0 } = this.#object.values[value] ?? {};
      if (neededUntil > now || neededAt > rank) return true;
    }
    return false;
  }
}

function fits(reported: boolean | null, is: boolean): boolean {
  return reported === null || reported === is;
}

function withValue({ values, refused }: PartialState, place: number, value: number): PartialState {
  const after = values.slice(0, place) + String.fromCharCode(value) + values.slice(place + 1);
  return { values: after, refused };
}

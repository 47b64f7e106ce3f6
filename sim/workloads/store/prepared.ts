import type { Call } from "../../checkers/linearizability.ts";
import type { StoreObject } from "./objects.ts";
import type { KeyTarget, ReadAnswer, StoreAnswer, StoreCall, WriteCall, WriteStep } from "./operation.ts";
import { isAnsweredRead, isLocal, isUnder, isWrite } from "./operation.ts";
import type { Revisions } from "./revisions.ts";
import { nameOf } from "./revisions.ts";

/**
 * A call in compact form for the linearizability search. Each key is replaced by its position (`place`) in the state string,
 * and each value by a number.
 */
export type PreparedInput = PreparedWrite | PreparedRead;

export type PreparedCall = Call<PreparedInput, StoreAnswer>;

export interface PreparedWrite {
  readonly type: "write";
  readonly atomic: boolean;
  readonly steps: readonly PreparedStep[];
  /**
   * The write's position, from 0, when all writes whose revisions the responses reveal are sorted by revision. The search
   * must apply them in that order. Null if this write's revision is unknown, or if it changed nothing.
   */
  readonly rank: number | null;
}

export type PreparedStep =
  | { readonly type: "put"; readonly place: number; readonly value: number; readonly on: PreparedCondition }
  | {
      readonly type: "delete";
      readonly place: number;
      readonly on: PreparedCondition;
      readonly ifAbsent: "succeeds" | "fails" | "either";
    }
  | { readonly type: "delete-under"; readonly places: readonly number[] };

export type PreparedCondition = null | { readonly value: number } | { readonly index: number };

interface PreparedRead {
  readonly type: "read";
  /** The value that the response shows for each key. `place` is the key's position in the state string. */
  readonly seen: readonly { readonly place: number; readonly value: number }[];
  /** How many of the changes with known revisions precede the read. Null if the response has no index. */
  readonly upTo: number | null;
}

interface PreparedValue {
  readonly text: string;
  readonly revision: number | null;
  /**
   * The position in the history at which the last call that observes this value begins. The search discards any order that
   * overwrites the value earlier. 0 if several writes wrote the value, because it can then come back.
   */
  neededUntil: number;
  /**
   * How many writes with known revisions precede the last read of this value. The value must survive all those writes, so
   * the search discards any order that overwrites it earlier.
   */
  neededAt: number;
}

export const ABSENT = 0;
/** Stands for any value that appears in no response. The search need not distinguish such values. */
const UNSEEN = 1;

/** The calls of one `StoreObject`, prepared for the search. */
export interface PreparedObject {
  readonly keys: readonly string[];
  /** In the same order as `StoreObject.calls`. */
  readonly calls: readonly PreparedCall[];
  readonly values: readonly PreparedValue[];
}

/** Prepares the calls of one `StoreObject`. The indexes in the responses become constraints on the order of the calls. */
export function prepareObject({ keys, calls }: StoreObject, revisions: Revisions): PreparedObject {
  const own = new Set(calls);
  /** The changes with known revisions, in order. */
  const known = revisions.known().filter(([, call]) => own.has(call));
  const ranks = new Map(known.map(([, call], rank) => [call, rank]));
  const seenAnywhere = seenValues(calls);
  const values: PreparedValue[] = [];
  const numbers = new Map<string, number>();
  addValue("nothing", null);
  addValue("a value that no answer shows", null);
  /**
   * For each change with a known revision, the calls that must take effect before that change. The key is the change's
   * position in `known`.
   */
  const ofRank = Map.groupBy(calls.keys(), (at) => mustPrecede(calls[at]!));
  const prepared = calls.map(prepare);
  for (const call of calls) noteNeeds(call);
  return { keys, calls: prepared, values };

  function prepare(call: StoreCall): PreparedCall {
    const { operation, answer, invokedAt, endedAt } = call;
    const output = answer ?? undefined;
    const returnedAt = answer === null ? Number.POSITIVE_INFINITY : endedAt;
    if (isWrite(call)) {
      const { atomic, steps, ifAbsent } = call.operation;
      const rank = ranks.get(call) ?? null;
      const isHidden = answer === null && rank === null;
      const preparedSteps = steps.map((step) => prepareStep(step, isHidden, ifAbsent));
      const input = { type: "write", atomic, steps: preparedSteps, rank } as const;
      const after = rank === null ? [] : (ofRank.get(rank) ?? []);
      return { input, output, invokedAt, returnedAt, after };
    }
    if (operation.type !== "read") throw new Error("a call is a write or a read");
    const { index, items } = (answer ?? { index: null, items: [] }) as ReadAnswer;
    const upTo = index === null ? null : knownUpTo(index);
    const shown = new Map(items.map(({ key, value }) => [key, value]));
    const seen = placesUnder(operation.target).map((place) => {
      const key = keys[place] as string;
      const value = shown.get(key);
      return { place, value: value === undefined ? ABSENT : numberOf(key, value) };
    });
    // A stale read may return an old state, so let the search place it before its real invocation. Move its start back to
    // the invocation of the newest write that its response includes.
    const newest = known[(upTo ?? 0) - 1]?.[1].invokedAt ?? -1;
    const since = isLocal(call) ? Math.min(invokedAt, newest) : invokedAt;
    return { input: { type: "read", seen, upTo }, output, invokedAt: since, returnedAt };
  }

  function prepareStep(step: WriteStep, isHidden: boolean, ifAbsent?: "fails" | "either"): PreparedStep {
    if (step.type === "delete-under") return { type: step.type, places: placesUnder(step) };
    const { type, key } = step;
    const place = keys.indexOf(key);
    const on = step.on === null || "index" in step.on ? step.on : { value: numberOf(key, step.on.value) };
    if (type === "delete") {
      const isGuarded = on !== null && "index" in on && on.index > 0;
      return { type, place, on, ifAbsent: isGuarded ? (ifAbsent ?? "succeeds") : "succeeds" };
    }
    const isUnseen = isHidden && !seenAnywhere.has(nameOf(key, step.value));
    return { type, place, value: isUnseen ? UNSEEN : numberOf(key, step.value), on };
  }

  function placesUnder(target: KeyTarget): number[] {
    return keys.flatMap((key, place) => (isUnder(target, key) ? [place] : []));
  }

  function numberOf(key: string, value: string): number {
    return numbers.getOrInsertComputed(nameOf(key, value), () =>
      addValue(value, revisions.ofValue(key, value)),
    );
  }

  function addValue(text: string, revision: number | null): number {
    // A value's number must fit in 16 bits, because a state string stores it as one character.
    if (values.length > 0xffff) throw new Error("more values than a state can tell apart");
    return values.push({ text, revision, neededUntil: 0, neededAt: 0 }) - 1;
  }

  function noteNeeds(call: StoreCall): void {
    const index = call.answer?.type === "read" ? call.answer.index : null;
    for (const { key, value } of foundBy(call)) {
      const held = values[numberOf(key, value)];
      if (held === undefined || revisions.writerOfValue(key, value) === null) continue;
      if (!isLocal(call)) held.neededUntil = Math.max(held.neededUntil, call.invokedAt);
      if (index !== null) held.neededAt = Math.max(held.neededAt, knownUpTo(index));
    }
  }

  // ---- order of the calls, from indexes ----

  function knownUpTo(index: number): number {
    return known.findLastIndex(([revision]) => revision <= index) + 1;
  }

  function mustPrecede(call: StoreCall): number | null {
    const { answer } = call;
    if (isAnsweredRead(call)) return call.answer.index === null ? null : knownUpTo(call.answer.index);
    if (!isWrite(call) || answer?.type !== "write" || ranks.has(call)) return null;
    // A rejected put or delete returns its key's current index, so it ran before the key's next change.
    const changes = call.operation.steps.flatMap((step, at) => {
      const { ok = true, index = null } = answer.results[at] ?? {};
      if (ok || index === null || index === 0 || step.type === "delete-under") return [];
      return nextChangeOf(step.key, knownUpTo(index));
    });
    return changes.length === 0 ? null : Math.min(...changes);
  }

  /**
   * Finds the first change in `known`, from position `rank` on, that certainly modified `key`. Returns its position as a
   * one-item list, or an empty list.
   */
  function nextChangeOf(key: string, rank: number): number[] {
    const changes = ({ operation, answer }: WriteCall) =>
      operation.steps.some((step, at) => {
        return step.type !== "delete-under" && step.key === key && answer?.results[at]?.changed;
      });
    const next = known.findIndex(([, call], at) => at >= rank && changes(call));
    return next < 0 ? [] : [next];
  }
}

/** Returns the keys and values that the response proves to have existed during the call. */
export function foundBy(call: StoreCall): readonly { readonly key: string; readonly value: string }[] {
  if (isAnsweredRead(call)) return call.answer.items;
  if (!isWrite(call)) return [];
  return call.operation.steps.flatMap((step, at) => {
    if (step.type === "delete-under" || step.on === null || !("value" in step.on)) return [];
    return call.answer?.results[at]?.ok ? [{ key: step.key, value: step.on.value }] : [];
  });
}

/** The values that an answer shows, or that a condition names. */
function seenValues(calls: readonly StoreCall[]): Set<string> {
  const seen = new Set<string>();
  for (const call of calls) {
    if (isAnsweredRead(call)) for (const { key, value } of call.answer.items) seen.add(nameOf(key, value));
    if (!isWrite(call)) continue;
    for (const step of call.operation.steps) {
      if (step.type !== "delete-under" && step.on !== null && "value" in step.on) {
        seen.add(nameOf(step.key, step.on.value));
      }
    }
  }
  return seen;
}

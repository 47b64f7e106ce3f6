import { expect, test } from "vitest";
import { Random } from "../../../sim/random.ts";
import { checkStore } from "../../../sim/workloads/store/checker.ts";
import type { StoreShape } from "../../../sim/workloads/store/load.ts";
import { StoreLoad } from "../../../sim/workloads/store/load.ts";
import type { StoreAnswer, StoreCall, StoreOperation } from "../../../sim/workloads/store/operation.ts";
import type { Keys } from "./store-orders.ts";
import { execute, hasOrder } from "./store-orders.ts";

const shape: StoreShape = { directories: [{ prefix: "a/", keys: ["a/1", "a/2"] }], keys: ["a/1"] };

test("`checkStore` accepts random histories of a correct store, however the operations overlap", () => {
  const random = new Random(1, "true histories");
  const refused: unknown[] = [];
  for (let count = 0; count < 1500; count++) {
    const history = drawHistory(random, random.int(5, 40));
    const verdict = checkStore(history);
    if (verdict !== null) refused.push({ verdict, history });
  }
  expect(refused).toEqual([]);
});

test("`checkStore` is fast on long histories with many unanswered operations", () => {
  const random = new Random(3, "long histories");
  for (let count = 0; count < 6; count++) {
    const history = drawHistory(random, 800);
    expect(history.filter(({ answer }) => answer === null).length).toBeGreaterThan(150);
    expect(checkStore(history)).toBeNull();
  }
});

test("`checkStore` agrees with a brute-force search on histories with altered responses", () => {
  const random = new Random(2, "tampered histories");
  const wronglyRefused: unknown[] = [];
  let refused = 0;
  let missed = 0;
  const histories = 3000;
  for (let count = 0; count < histories; count++) {
    const history = tamperWith(drawHistory(random, 6), random);
    const possible = hasOrder(history);
    if (!possible) refused++;
    const verdict = checkStore(history);
    if (possible && verdict !== null) wronglyRefused.push({ verdict, history });
    if (!possible && verdict === null) missed++;
  }
  expect(wronglyRefused).toEqual([]);
  // A few misses are expected: if responses omit a value's index, the checker allows any index that no other write has.
  expect(missed).toBeLessThan(histories / 500);
  expect(refused).toBeGreaterThan(histories / 4);
  expect(refused).toBeLessThan((histories * 9) / 10);
});

interface Running {
  readonly operation: StoreOperation;
  readonly invokedAt: number;
  answer: StoreAnswer | null;
}

const maxAtOnce = 12;

/**
 * Generates a linearizable history of a few clients. Each operation takes effect at some point between its request and its
 * response.
 */
function drawHistory(random: Random, operations: number): StoreCall[] {
  const load = new StoreLoad(shape);
  const calls: StoreCall[] = [];
  const running: Running[] = [];
  let keys: Keys = new Map();
  let index = 1;
  let lastChange = 1;
  let position = 0;
  let begun = 0;
  // Leave gaps between the indexes, as other log entries would.
  const carry = (each: Running) => {
    index += random.int(2, 5);
    const { keys: after, answer, changed } = execute(keys, each.operation, index);
    keys = after;
    if (changed) lastChange = index;
    each.answer = answer.type === "read" ? { ...answer, index: lastChange } : answer;
  };
  while (calls.length < operations) {
    const isBusy = running.length >= maxAtOnce;
    if (begun < operations && !isBusy && (running.length === 0 || random.chance(0.45))) {
      begun++;
      const operation = drawOperation(load, random);
      running.push({ operation, invokedAt: position++, answer: null });
      continue;
    }
    const each = random.pick(running);
    if (each.answer === null && random.chance(0.8)) {
      carry(each);
      continue;
    }
    running.splice(running.indexOf(each), 1);
    const isLost = each.answer === null || random.chance(0.2);
    const answer = isLost ? null : reportedAnswer(each, random);
    if (answer !== null) load.heard(0, each.operation, answer);
    const { operation, invokedAt } = each;
    calls.push({ client: 0, node: "A", run: 1, operation, answer, invokedAt, endedAt: position++ });
    // An operation may still take effect after its client has given up.
    if (each.answer === null && random.chance(0.7)) carry(each);
  }
  return calls;
}

/**
 * Returns a random operation. Every read is made linearizable, because a local read needs a node and the other modes are
 * equivalent here.
 */
function drawOperation(load: StoreLoad, random: Random): StoreOperation {
  const operation = load.next(0, random);
  return operation.type === "read" ? { ...operation, mode: { type: "linearizable" } } : operation;
}

/** Answers to text commands contain no indexes, and other answers may omit them. */
function reportedAnswer({ operation, answer }: Running, random: Random): StoreAnswer | null {
  const isSilent = operation.form === "text" || random.chance(0.3);
  if (answer === null || !isSilent) return answer;
  if (answer.type === "write") {
    return { ...answer, results: answer.results.map((result) => ({ ...result, index: null })) };
  }
  return { ...answer, index: null, items: answer.items.map((item) => ({ ...item, modifyIndex: null })) };
}

/** Corrupts one response in the history, by substituting another response of the same kind or by altering it slightly. */
function tamperWith(history: readonly StoreCall[], random: Random): StoreCall[] {
  const answered = history.filter(({ answer }) => answer !== null);
  if (answered.length === 0) return [...history];
  const victim = random.pick(answered);
  const others = answered.filter(({ operation, answer }) => {
    return (
      answer?.type === "read" &&
      JSON.stringify(operation) === JSON.stringify(victim.operation) &&
      answer !== null
    );
  });
  const answer =
    random.chance(0.5) && others.length > 0 ? random.pick(others).answer : nudged(victim.answer, random);
  return history.map((call) => (call === victim ? { ...call, answer } : call));
}

function nudged(answer: StoreAnswer | null, random: Random): StoreAnswer | null {
  if (answer === null) return null;
  const other = (index: number | null) => (index === null ? null : Math.max(0, index + random.int(-6, 6)));
  if (answer.type === "read") {
    if (random.chance(0.3)) return { ...answer, index: other(answer.index) };
    const items = answer.items.filter(() => random.chance(0.7));
    return { ...answer, items: items.map((item) => ({ ...item, modifyIndex: other(item.modifyIndex) })) };
  }
  const at = random.int(0, answer.results.length - 1);
  const results = answer.results.map((result, place) => {
    if (place !== at) return result;
    if (random.chance(0.4)) return { ...result, index: other(result.index) };
    return { ok: !result.ok, changed: !result.ok, index: result.index };
  });
  return { ...answer, results };
}

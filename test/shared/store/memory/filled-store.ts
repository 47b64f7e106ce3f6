import type { KeySpaceLimits } from "../../../../shared/store/memory/key-cache.ts";
import { Bench, put } from "../support.ts";

/** The store limits that a member of a Raft group uses. */
const LIMITS = { dirtySegments: 128, cachedBytes: 256 << 10 };

/** Returns the key for a number. Consecutive numbers give keys in pseudo-random order. */
export const keyOf = (number: number): string =>
  `users/${(Math.imul(number, 0x9e3779b1) >>> 0).toString(16).padEnd(36, "-")}`;

export function filled(keys: number, limits: Partial<KeySpaceLimits> = {}): Bench {
  const bench = new Bench({ ...LIMITS, ...limits });
  for (let first = 0; first < keys; first += 100) {
    bench.operations(Array.from({ length: 100 }, (_, at) => put(keyOf(first + at), `${first + at}`)));
    if (bench.store.isFlushDue) bench.flush();
  }
  return bench;
}

import { beforeEach, expect } from "vitest";
import { Bench, text } from "./support.ts";

export let bench: Bench;

/** Gives each test of the calling file a new `bench`. */
export function renewBench(): void {
  beforeEach(() => {
    bench = new Bench();
  });
}

export const value = (key: string): string | null => text(bench.store.get(key)?.value);
export const keys = (prefix = ""): string[] => bench.store.list(prefix).map(({ key }) => key);

/** Runs `check` before a flush, after the flush, and after a restart. */
export function always(check: () => void): void {
  check();
  bench.flush();
  check();
  expect(bench.crash()).toEqual([]);
  check();
}

import { beforeEach, expect } from "vitest";
import { Bench, text } from "./support.ts";

export let bench: Bench;

/** To be called by a file whose tests use `bench`: each of them gets another one. */
export function renewBench(): void {
  beforeEach(() => {
    bench = new Bench();
  });
}

export const value = (key: string): string | null => text(bench.store.get(key)?.value);
export const keys = (prefix = ""): string[] => bench.store.list(prefix).map(({ key }) => key);

/** Every statement about what is stored must hold before the flush, after it, and after a restart. */
export function always(check: () => void): void {
  check();
  bench.flush();
  check();
  expect(bench.crash()).toEqual([]);
  check();
}

import { inject } from "vitest";

declare module "vitest" {
  interface ProvidedContext {
    seed: number;
  }
}

/** TEST_SEED (scripts/test-seed.ts). vitest provides it, because tests inside workerd do not see the environment. */
export const SEED: number = inject("seed") ?? 1;

/** `count` seeds from SEED on. */
export function seeds(count: number): number[] {
  return Array.from({ length: count }, (_, offset) => SEED + offset);
}

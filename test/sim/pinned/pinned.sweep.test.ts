import { expect, test } from "vitest";
import { CASES } from "./cases.ts";
import { isPinned, readSeeds } from "./seeds.ts";

const seeds = readSeeds();

test.concurrent.each(CASES.map((one) => [one.name, one] as const))(
  "the pinned simulator seed still reproduces its case: %s",
  async (_, pinned) => {
    const seed = seeds[pinned.name];
    const stale = `seed ${seed} no longer shows this; \`npm run sim:pin\` finds a new one`;
    expect(await isPinned(pinned, seed), stale).toBe(true);
  },
);

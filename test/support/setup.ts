import fc from "fast-check";
import { beforeEach } from "vitest";
import { randomFrom } from "./random.ts";
import { SEED } from "./seed.ts";

/** Runs before every test file. Properties and Math.random follow from the seed, whichever tests ran before. */

fc.configureGlobal({ seed: SEED });

let random = randomFrom(SEED);
Math.random = () => random();
beforeEach(() => {
  random = randomFrom(SEED);
});

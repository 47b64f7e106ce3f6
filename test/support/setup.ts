import * as fc from "fast-check";
import { beforeEach } from "vitest";
import { randomFrom } from "./random.ts";
import { SEED } from "./seed.ts";

/** Runs before every test file. Seeds fast-check and Math.random, so that a test does not depend on earlier tests. */

fc.configureGlobal({ seed: SEED });

let random = randomFrom(SEED);
Math.random = () => random();
beforeEach(() => {
  random = randomFrom(SEED);
});

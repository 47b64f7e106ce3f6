import { test } from "vitest";
import { seeds } from "../../support/seed.ts";
import { checkMix } from "./random-mix.ts";

test.each(seeds(60))("a random mix of calls and watches loses nothing (seed %i)", checkMix);

import { expect, test } from "vitest";
import type { Random } from "../../../../sim/random.ts";
import { SEED } from "../../../support/seed.ts";
import { fuzzParser, PARSERS } from "./parsers.ts";

test.each(PARSERS)("$name: mutated inputs are parsed correctly or rejected", async (parser) => {
  const count = 40 * parser.percent;
  const accepted = await fuzzParser(parser, { seed: SEED, first: 0, count });
  expect(accepted).toBeGreaterThan(0);
  expect(accepted).toBeLessThan(count);
});

test("the fuzzer catches a parser that trusts a length field, and prints a command that reproduces it", {
  tags: "long",
}, async () => {
  const kept: ArrayBuffer[] = [];
  const check = (random: Random) => random.chance(0.02) && kept.push(new ArrayBuffer(2 ** 30)) > 0;
  const run = (first: number, count: number) =>
    fuzzParser({ name: "greedy", percent: 1, open: () => check }, { seed: 7, first, count }).then(
      String,
      String,
    );
  const message = await run(0, 1000);
  expect(message).toMatch(/little memory\nReplay: npm run fuzz -- --parser greedy --seed 7 --input \d+$/);
  expect(await run(Number(message.split(" ").at(-1)), 1)).toBe(message);
});

import { readFileSync } from "node:fs";
import { join } from "node:path";
import { afterAll, expect } from "vitest";
import { CHECKOUT, test } from "../../support/process/sandbox-test.ts";
import { platformTests } from "./support/platform-tests.ts";
import { prepareForVitest } from "./support/vitest-environment.ts";
import { hasWine, onDriveZ, Wine } from "./support/wine.ts";

const WITHIN_MS = 1_500_000;

/** The arguments that `npm test` passes to Vitest. */
function quickArguments(): string[] {
  const { scripts } = JSON.parse(readFileSync(join(CHECKOUT, "package.json"), "utf8"));
  return /\bvitest (run .*)$/.exec(scripts.test)![1]!.split(" ");
}

// A failed test prints Wine's logs, so they must outlive it.
let wine: Wine | undefined;
afterAll(() => wine?.remove());

test.skipIf(!hasWine)(
  "the quick tests that touch files, sockets or processes pass on Windows",
  { timeout: WITHIN_MS + 300_000 },
  async ({ sandbox }) => {
    wine = new Wine();
    wine.install();
    const vitest = onDriveZ(join(CHECKOUT, "node_modules/vitest/vitest.mjs"));
    const files = platformTests(join(CHECKOUT, "test")).map((file) => `test/${file}`);
    const output = await wine
      .node(sandbox, [vitest, ...quickArguments(), ...files], prepareForVitest(wine), CHECKOUT)
      .succeeds(WITHIN_MS);
    const counts = /^tests: .*$/m.exec(output)?.[0];
    expect(counts).toMatch(/^tests: [1-9]\d* passed, 0 failed/);
    process.stdout.write(`under Wine, ${counts}\n`);
  },
);

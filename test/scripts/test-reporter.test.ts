import { spawnSync } from "node:child_process";
import { mkdirSync, mkdtempSync, rmSync, symlinkSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { dirname, join } from "node:path";
import fc from "fast-check";
import { expect, onTestFinished, test } from "vitest";
import { testSeed } from "../../scripts/test-seed.ts";
import { canLinkDirectories, IS_WINDOWS } from "../support/machine.ts";
import { randomFrom } from "../support/random.ts";
import { SEED } from "../support/seed.ts";

const CHECKOUT = join(import.meta.dirname, "../..");

const withLink = test.skipIf(!canLinkDirectories());

/** Runs vitest with the project's reporter on these files. */
function vitest(files: Record<string, string>, env: NodeJS.ProcessEnv) {
  const root = mkdtempSync(join(tmpdir(), "raft-lite-test-"));
  onTestFinished(() => rmSync(root, { recursive: true }));
  symlinkSync(join(CHECKOUT, "node_modules"), join(root, "node_modules"), "junction");
  const config = `import { TestReporter } from ${JSON.stringify(join(CHECKOUT, "scripts/test-reporter.ts"))};
    export default { test: { globals: true, isolate: false, maxWorkers: 1, reporters: [new TestReporter()] } };`;
  for (const [name, text] of Object.entries({ ...files, "vitest.config.mjs": config })) {
    mkdirSync(dirname(join(root, name)), { recursive: true });
    writeFileSync(join(root, name), text);
  }
  const args = [join(CHECKOUT, "node_modules/vitest/vitest.mjs"), "run"];
  const options = { cwd: root, env: { ...process.env, ...env }, encoding: "utf8" } as const;
  const { status, stdout } = spawnSync(process.execPath, args, options);
  return { status, lines: stdout.trim().split("\n") };
}

const SKIPS = {
  "a.test.js": `test("runs", () => {}); describe.skipIf(true)("emulator", () => test("vanishes", () => {}));`,
  "test/shared/storage/data-directory.test.js": "test('runs', () => {});",
  "test/cli/start/start-options.test.ts": `test("a user who may not write", ({ skip }) => skip());`,
};

withLink("skipped tests are named and counted", () => {
  const { status, lines } = vitest(SKIPS, { TEST_SKIPS: "" });
  expect(lines).toContain("skipped: a.test.js > emulator > vanishes");
  expect([status, lines.at(-1)]).toEqual([0, "tests: 2 passed, 0 failed, 2 skipped"]);
});

withLink("in the gate a skipped test fails, unless it is listed with its reason", () => {
  const { status, lines } = vitest(SKIPS, { TEST_SKIPS: "fail" });
  expect(lines).toContainEqual(
    expect.stringMatching(/^FAILED, skipped .*: a.test.js > emulator > vanishes$/),
  );
  expect(lines).toContainEqual(expect.stringMatching(/^skipped: test\/cli.* \(root may read and write/));
  expect([status, lines.at(-1)]).toEqual([1, "tests: 2 passed, 1 failed, 1 skipped"]);
});

withLink("a failure prints the line that replays it, also that of a file that cannot be loaded", () => {
  const files = { "a.test.js": "test('fails', () => expect(1).toBe(2));", "b.test.js": "throw new Error();" };
  const { status, lines } = vitest(files, { TEST_SEED: "42" });
  const seed = IS_WINDOWS ? 'set "TEST_SEED=42" &&' : "TEST_SEED=42";
  expect(lines).toContain(`replay: ${seed} npx vitest run a.test.js`);
  expect(lines).toContain(`replay: ${seed} npx vitest run b.test.js`);
  expect([status, lines.at(-1)]).toEqual([1, "tests: 0 passed, 2 failed, 0 skipped"]);
});

test("properties and Math.random follow from TEST_SEED", () => {
  expect(SEED).toBe(testSeed());
  expect(Math.random()).toBe(randomFrom(SEED)());
  expect(fc.check(fc.property(fc.nat(), () => true)).seed).toBe(SEED);
});

test.each(["-1", "1.5", "x", "2000000001"])("TEST_SEED=%s is refused", (text) => {
  expect(() => testSeed(text)).toThrow("TEST_SEED takes a whole number from 0 to 2000000000");
});

import { execFile } from "node:child_process";
import { join } from "node:path";
import { promisify } from "node:util";
import { expect, test } from "vitest";
import { mutant } from "../mutants/mutant.ts";

const runs = 40;

/** Checks that the fuzzer catches each mutant by its effect on a client or on the log. */
test.concurrent.each([
  ["store-cas-ignored", /^Finding: (x-consul-index|reply|status|results)/m],
  ["http-refused-after-append", /^Finding: nothing has changed/m],
  ["http-null-unforeseen", /^Finding: status 500, wanted/m],
  [
    "http-read-stale-by-default",
    /^Finding: (x-consul-index|status (200|404), wanted .*not-leader|reply|keys|rows|the reader of .* for no reason)/m,
  ],
  ["http-watch-passes-over-change", /^Finding: (no reply within|the reader of .* is not answered)/m],
  ["store-batch-wakes-first-key", /^Finding: the reader of .* is not answered/m],
  ["node-foreign-cluster-heard", /^Finding: (status 200, wanted .*foreign-cluster|nothing has changed)/m],
])(`the fuzzer catches the mutant %s within ${runs} runs`, async (name, what) => {
  using faulty = mutant(name, ["test/verification/fuzz", "test/support/virtual", "test/shared/store"]);
  const args = [join(import.meta.dirname, "find-fault.ts"), faulty.directory, "1", String(runs)];
  const { stdout } = await promisify(execFile)(process.execPath, args);
  expect(stdout).toMatch(what);
});

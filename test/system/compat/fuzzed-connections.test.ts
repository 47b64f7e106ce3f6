import { join } from "node:path";
import { expect, test } from "vitest";
import { testSeed } from "../../../scripts/test-seed.ts";
import { Sandbox } from "../../support/process/sandbox.ts";
import { fuzzConnections } from "../../verification/fuzz/connections/fuzz-connections.ts";
import { releasesMissing, unpackRelease } from "./support/release.ts";

/** Tests the fuzzer: it must find the crash that 0.13 has. */

test.skipIf(releasesMissing !== null)("odd connections end a node of 0.13, even with tokens", async () => {
  await using sandbox = new Sandbox(join(unpackRelease("0.13").folder, "bin/raft-lite.js"));
  const { problem } = await fuzzConnections(sandbox, "tokens", testSeed(), 1000, "survival");
  expect(problem).toMatch(/^the node exited: .*is not a function/s);
});

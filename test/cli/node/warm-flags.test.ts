import { mkdtempDisposableSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { expect, test } from "vitest";
import { warmFlags } from "../../../cli/node/warm-flags.ts";

test.for([
  ["10000 100000\n", false],
  ["100000 1000000\n", false],
  ["25000 100000\n", true],
  ["200000 100000\n", true],
  ["max 100000\n", true],
  [null, true],
] as const)("with the cpu.max %j, a node compiles early: %s", ([cpuMax, compilesEarly]) => {
  using directory = mkdtempDisposableSync(join(tmpdir(), "raft-lite-"));
  const file = join(directory.path, "cpu.max");
  if (cpuMax !== null) writeFileSync(file, cpuMax);
  const flags = warmFlags(file);
  expect(flags).toContain("--heap-growing-percent=200");
  expect(flags.includes("--invocation-count-for-turbofan=500")).toBe(compilesEarly);
});

import { globSync, readFileSync } from "node:fs";
import { basename, dirname, join } from "node:path";
import { expect, test, vi } from "vitest";
import { findTool, hasTool } from "./find-tool.ts";

const NODE = basename(process.execPath, ".exe");

function declare(tools: string | undefined): void {
  vi.stubEnv("PATH", dirname(process.execPath));
  vi.stubEnv("TEST_TOOLS", tools);
}

test("outside the gate, any installed program is found, by its name or its path", () => {
  declare(undefined);
  expect(findTool("no-such-program", NODE)).toBe(process.execPath);
  expect(findTool(process.execPath)).toBe(process.execPath);
  expect(findTool("no-such-program")).toBeNull();
});

test("in the gate, an installed program is found only if it is declared", () => {
  declare(`curl ${NODE}`);
  expect(hasTool(NODE)).toBe(true);
  for (const tools of ["curl", ""]) {
    declare(tools);
    expect([hasTool(NODE), hasTool(process.execPath)]).toEqual([false, false]);
  }
});

test("a program that fails its trial counts as missing", () => {
  declare(undefined);
  expect([hasTool(NODE, ["--version"]), hasTool(NODE, ["--no-such-option"])]).toEqual([true, false]);
});

test("no test looks for a program in another way", () => {
  const cwd = join(import.meta.dirname, "../..");
  const probe = /command -v|\("which"|existsSync\("(\/usr)?\/s?bin|spawnSync\(.*\)\.status [!=]== 0/;
  const files = globSync("**/*.ts", { cwd }).filter((file) => !basename(file).startsWith("find-tool."));
  expect(files.length).toBeGreaterThan(100);
  expect(files.filter((file) => probe.test(readFileSync(join(cwd, file), "utf8")))).toEqual([]);
});

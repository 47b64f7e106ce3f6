import { globSync, readFileSync } from "node:fs";
import { join } from "node:path";
import { expect, test } from "vitest";

const PAGE = join(import.meta.dirname, "../../page");

test("page/common.ts exports every module that the build leaves out of the two pages' own scripts", () => {
  const listed = readFileSync(join(PAGE, "common.ts"), "utf8").match(/(?<=\* from "\.\/)[^"]+/g);
  const files = globSync("{,views/}*.{ts,tsx}", { cwd: PAGE }).map((file) => file.replaceAll("\\", "/"));
  expect([...listed!, "common.ts"].sort()).toEqual(files.sort());
});

import { globSync, readFileSync } from "node:fs";
import { dirname, join, relative } from "node:path";
import { expect, test } from "vitest";
import { CHECKOUT } from "../support/process/sandbox.ts";

interface Project {
  readonly include?: string[];
  readonly exclude?: string[];
  readonly files?: string[];
  readonly references?: { readonly path: string }[];
}

const read = (file: string): Project =>
  JSON.parse(readFileSync(join(CHECKOUT, file), "utf8").replace(/^\s*\/\/.*/gm, ""));

function sourcesOf(config: string): string[] {
  const { include = [], files = [], exclude = [] } = read(config);
  const cwd = join(CHECKOUT, dirname(config));
  const find = (patterns: string[]) =>
    globSync(
      patterns.flatMap((one) => (/\.tsx?$/.test(one) ? one : `${one}/**`)),
      { cwd },
    );
  const excluded = new Set(find(exclude));
  return find([...include, ...files]).flatMap((file) =>
    excluded.has(file) ? [] : relative(CHECKOUT, join(cwd, file)),
  );
}

test("`tsc -b` checks every TypeScript file", { tags: "long" }, () => {
  const configs = read("tsconfig.json").references!.map(({ path }) =>
    path.endsWith(".json") ? path : join(path, "tsconfig.json"),
  );
  const checked = new Set(configs.flatMap(sourcesOf));
  // The programs of 0.13 are frozen, and `test:package` checks them against the package.
  const exclude = ["**/node_modules", "dist", "test/package/programs-0.13", "**/worker-configuration.d.ts"];
  const sources = globSync("**/*.{ts,tsx,mts,cts}", { cwd: CHECKOUT, exclude });
  expect(sources).toContain(join("examples", "seats", "src", "index.ts"));
  expect(sources.filter((file) => !checked.has(file))).toEqual([]);
});

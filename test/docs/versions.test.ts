import { globSync, readFileSync } from "node:fs";
import { join } from "node:path";
import { expect, test } from "vitest";

/**
 * Checks the tools that the manual tells a reader to install. Without a version, npm picks the newest release that accepts
 * the reader's Node, and under Node 20 that wrangler cannot start the guides' Workers.
 */

const ROOT = join(import.meta.dirname, "../..");
const read = (file: string) => readFileSync(join(ROOT, file), "utf8");

/** The package `node` installs the binary of its own version. The oldest pinned version is the one that every platform has. */
const [node] = Object.values<string>(
  JSON.parse(read("scripts/pinned-node/package.json")).optionalDependencies,
).sort((one, other) => one.localeCompare(other, "en", { numeric: true }));
const versions: Record<string, string> = { ...JSON.parse(read("package.json")).devDependencies, node };

const installs = globSync(["README.md", "docs/**/*.md"], { cwd: ROOT }).flatMap((file) =>
  [...read(file).matchAll(/npm (?:i|install) (?:-D|--save-dev) [^`#\n]+/g)].map(([line]) => ({
    file,
    words: line.trim().split(" ").slice(2),
  })),
);

test("the manual's lines that install tools are found", () => {
  expect(installs.length).toBeGreaterThanOrEqual(3);
  expect(installs.map(({ file }) => file)).toContain(join("docs", "start", "first-object.md"));
});

test.for(installs)("$file installs a Node, and the versions that the repository pins", ({ words }) => {
  const packages = words.filter((word) => !word.startsWith("-"));
  const names = packages.map((word) => word.replace(/(?<=.)@.*/, ""));
  expect(packages).toEqual(names.map((name) => `${name}@${versions[name]}`));
  expect(names).toContain("node");
  expect(words).toContain("--save-exact");
});

import { globSync, readFileSync } from "node:fs";
import { join } from "node:path";
import { expect, test } from "vitest";

/** Checks that the manual tells a reader to install the versions of the tools with which its examples are tested. */

const ROOT = join(import.meta.dirname, "../..");
const read = (file: string) => readFileSync(join(ROOT, file), "utf8");

const { devDependencies: versions, engines } = JSON.parse(read("package.json"));

const installs = globSync(["README.md", "docs/**/*.md"], { cwd: ROOT }).flatMap((file) =>
  [...read(file).matchAll(/npm (?:i|install) (?:-D|--save-dev) [^`#\n]+/g)].map(([line]) => ({
    file,
    words: line.trim().split(" ").slice(2),
  })),
);

test("the manual's lines that install tools are found", () => {
  const files = installs.map(({ file }) => file);
  for (const page of ["first-object.md", "lab.md"]) expect(files).toContain(join("docs", "start", page));
});

test.for(installs)("$file installs the versions that the repository pins", ({ words }) => {
  const packages = words.filter((word) => !word.startsWith("-"));
  const names = packages.map((word) => word.replace(/(?<=.)@.*/, ""));
  expect(packages).toEqual(names.map((name) => `${name}@${versions[name]}`));
  expect(words).toContain("--save-exact");
});

test("the guide to remote calls installs the zod that the repository pins", () => {
  expect(read("docs/guides/objects.md")).toContain(`npm install --save-exact zod@${versions.zod}\``);
});

test.for(["README.md", "CONTRIBUTING.md", "docs/start/install.md"])(
  "%s asks for the Node that package.json requires",
  (file) => {
    const asked = [...read(file).matchAll(/ (\d[\d.]*) or newer/g)].map(([, version]) => `>=${version}`);
    expect(new Set(asked)).toEqual(new Set([engines.node]));
  },
);

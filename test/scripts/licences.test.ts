import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { expect } from "vitest";
import { licencesOf } from "../../scripts/licences.ts";
import type { Sandbox } from "../support/process/sandbox-test.ts";
import { test } from "../support/process/sandbox-test.ts";

/** Makes a package, and returns the path of one of its modules. */
function moduleOf(
  sandbox: Sandbox,
  name: string,
  manifest: object,
  files: Record<string, string> = {},
): string {
  const directory = sandbox.folder(`node_modules/${name}`);
  const all = { "package.json": JSON.stringify({ name, version: "1.0.0", ...manifest }), ...files };
  for (const [file, text] of Object.entries(all)) writeFileSync(join(directory, file), text);
  return join(directory, "dist/index.js");
}

const SDK = { license: "Apache-2.0", repository: { url: "sdk.git" } };

test("the licence list names each package once, followed by its licence and notices", ({ sandbox }) => {
  const modules = [
    moduleOf(sandbox, "b", {}, { "LICENSE.md": "Terms of b\n", NOTICE: "Made by B" }),
    moduleOf(sandbox, "a", {}, { licence: "Terms of a" }),
  ];
  expect(licencesOf([...modules, ...modules, join(sandbox.directory, "own.ts")])).toBe(
    "a 1.0.0\n-------\n\nTerms of a\n\nb 1.0.0\n-------\n\nTerms of b\n\nMade by B\n",
  );
});

test("a package without a licence file uses the licence of another package from its repository", ({
  sandbox,
}) => {
  const modules = [moduleOf(sandbox, "@sdk/a", SDK), moduleOf(sandbox, "@sdk/b", SDK, { LICENSE: "Terms" })];
  expect(licencesOf(modules)).toBe("@sdk/a 1.0.0\n@sdk/b 1.0.0\n------------\n\nTerms\n");
});

test.for([
  ["another repository", { ...SDK, repository: "other.git" }, SDK],
  ["another licence", { ...SDK, license: "MIT" }, SDK],
  ["no repository", { license: "MIT" }, { license: "MIT" }],
] as const)(
  "a package without a licence file cannot borrow the licence file of a package with %s",
  ([, own, other], { sandbox }) => {
    const modules = [moduleOf(sandbox, "a", own), moduleOf(sandbox, "b", other, { LICENSE: "Terms" })];
    expect(() => licencesOf(modules)).toThrow("a 1.0.0 has no file with its licence");
  },
);

import { expect, test } from "vitest";
import { brokenReferences } from "../../scripts/references.ts";

function checkout(more: Record<string, string>) {
  const texts: Record<string, string> = {
    "package.json": '{ "scripts": { "sim": "" } }',
    "docs/benchmarks.md": "# Benchmarks\n\n## A `full` disk, or none\n\n```sh\n# No heading\n```\n",
    "shared/raft/raft.ts": "export class Raft {}\n",
    ...more,
  };
  return { files: Object.keys(texts), read: (file: string) => texts[file]! };
}

const PAGE = "docs/start/lab.md";
const CODE = "cli/main.ts";
/** A path that does not exist. It is built from parts, because the reference check also scans this file. */
const NO_PAGE = ["docs", "gone.md"].join("/");

test.each([
  "[a](../benchmarks.md#a-full-disk-or-none), [b](https://raft.github.io/x.md), [c](../../shared/raft/)",
  "Create `shared/raft/new.ts`:",
  "# Own\n[a](#own)",
  "`shared/raft`, `raft/raft.ts`, `shared/*/x`, `app.ts`, `npm run sim`",
])("the check for broken references in the docs accepts %j", (text) => {
  expect(brokenReferences(checkout({ [PAGE]: text }))).toEqual([]);
});

test.each([
  [PAGE, "[a](benchmarks.md)", "benchmarks.md"],
  [PAGE, "[a](../benchmarks.md#no-heading)", "../benchmarks.md#no-heading"],
  [PAGE, "[a](#gone)", "#gone"],
  [PAGE, "See `shared/node`.", "shared/node"],
  [PAGE, "See `core.ts`.", "core.ts"],
  [PAGE, "```\nnpm run gone\n```", "npm run gone"],
  [CODE, "/** As in core.ts. */", "core.ts"],
  [CODE, `throw new Error("see ${NO_PAGE}");`, NO_PAGE],
])("the reference check reports a broken reference in %s: %j", (file, text, target) => {
  expect(brokenReferences(checkout({ [file]: text }))).toEqual([`${file}: ${target} does not exist`]);
});

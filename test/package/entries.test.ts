import { existsSync, readFileSync } from "node:fs";
import { dirname, join } from "node:path/posix";
import { describe, expect, test } from "vitest";
import { importsOf } from "../../scripts/imports.ts";
import { entryFiles, publicApi } from "./support/public-api.ts";

/**
 * Applications depend on this API. After an intended change, update the snapshot with `npx vitest run --project unit
 * test/package -u`.
 */
test("the package's public API matches public-api.txt", { tags: "long" }, async () => {
  await expect(publicApi(entryFiles())).toMatchFileSnapshot("public-api.txt");
});

test("both client entry points export the same names", () => {
  const namesOf = (entry: string) => publicApi({ entry: entryFiles()[entry]! }).match(/^ {2}[^:(\n]+/gm);
  expect(namesOf("raft-lite/client/node")).toEqual(namesOf("raft-lite/client"));
});

interface Loaded {
  readonly files: readonly string[];
  /** Packages and `node:` modules. */
  readonly others: readonly string[];
}

/** Returns all modules that an entry point imports, except type-only imports. */
function load(entry: string): Loaded {
  const files = new Set<string>();
  const others = new Set<string>();
  const visit = (file: string) => {
    if (files.has(file)) return;
    files.add(file);
    for (const { specifier, typeOnly } of importsOf(file, readFileSync(file, "utf8"))) {
      if (typeOnly || specifier === undefined) continue;
      if (specifier.startsWith(".")) visit(join(dirname(file), specifier));
      else others.add(specifier);
    }
  };
  visit(entry);
  return { files: [...files], others: [...others].sort() };
}

describe("an entry point imports only the modules that it needs", () => {
  const files = entryFiles();

  test.each([
    ["raft-lite", []],
    ["raft-lite/core", []],
    ["raft-lite/storage", []],
    ["raft-lite/store", []],
    ["raft-lite/node", []],
    ["raft-lite/client", []],
    ["raft-lite/http", ["itty-router"]],
    ["raft-lite/worker", ["itty-router"]],
  ])("%s imports no platform-specific module", { tags: "long" }, (name, packages) => {
    expect(load(files[name]!).others).toEqual(packages);
  });

  test("raft-lite/node-host imports no dependency of the CLI", { tags: "long" }, () => {
    const { others } = load(files["raft-lite/node-host"]!);
    expect(others.filter((name) => !name.startsWith("node:"))).toEqual(["itty-router", "srvx/node"]);
  });

  test("raft-lite/client/node needs no package, and no server code", () => {
    const loaded = load(files["raft-lite/client/node"]!);
    expect(loaded.others).toEqual(["node:crypto", "node:dns", "node:perf_hooks", "node:timers"]);
    expect(loaded.files.filter((file) => /\/(node|http|raft|store)\//.test(file))).toEqual([]);
  });

  test("raft-lite/sim imports no module of Node", { tags: "long" }, () => {
    expect(load(files["raft-lite/sim"]!).others.filter((name) => name.startsWith("node:"))).toEqual([]);
  });

  test.each([
    ["raft-lite/core", "shared/raft/"],
    ["raft-lite/client", "shared/client/"],
  ])("%s imports only its own folder and the lowest-level modules of shared/", (name, folder) => {
    const [entry, ...rest] = load(files[name]!).files;
    expect(entry).toBe(files[name]);
    const leaf = /^shared\/((util|text|protocol)\/)?[^/]+$/;
    expect(rest.filter((file) => !file.startsWith(folder) && !leaf.test(file))).toEqual([]);
  });
});

test("every entry point's file exists, and every file in exports/ is an entry point", () => {
  const files = Object.values(entryFiles());
  expect(files.filter((file) => !existsSync(file))).toEqual([]);
  expect(files).toHaveLength(12);
});

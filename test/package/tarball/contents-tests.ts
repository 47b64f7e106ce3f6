import { globSync, readFileSync, statSync } from "node:fs";
import { dirname, join, relative, sep } from "node:path";
import { expect, test } from "vitest";
import { importsOf } from "../../../scripts/imports.ts";
import { START_SCRIPT_PATH } from "../../support/class-guide.ts";
import { CHECKOUT } from "../../support/process/sandbox.ts";
import type { Project } from "./project.ts";

/** Returns the package's files that a compiled file imports or requires. Declarations import only declarations. */
function importedFiles(file: string, code: string): string[] {
  const specifiers = file.endsWith(".cjs")
    ? (code.match(/(?<=\brequire\(["'])[^"']+/g) ?? [])
    : importsOf(file, code).flatMap(({ specifier }) => specifier ?? []);
  return specifiers
    .filter((specifier) => specifier.startsWith("."))
    .map((specifier) => join(dirname(file), specifier))
    .map((path) => (file.endsWith("ts") ? path.replace(/\.(c?)js$/, ".d.$1ts") : path));
}

/** The tests of the installed files. */
export function testContents(project: () => Project): void {
  const installed = () => project().installed;
  const read = (file: string) => readFileSync(join(installed(), file), "utf8");
  // Cache the imports, because the chunks of the AWS SDK are slow to parse.
  const parsed = new Map<string, string[]>();
  const imports = (file: string) => parsed.getOrInsertComputed(file, () => importedFiles(file, read(file)));
  const files = () =>
    globSync("**/*", { cwd: installed() })
      .map((file) => file.split(sep).join("/"))
      .filter((file) => statSync(join(installed(), file)).isFile());

  test("the package contains only runtime files, types, documentation and the start script for a class", () => {
    const places = new Set(files().map((file) => file.replace(/\/.*/, "/")));
    expect([...places].sort()).toEqual([
      "CHANGELOG.md",
      "LICENSE",
      "README.md",
      "bin/",
      "dist/",
      "docs/",
      "examples/",
      "package.json",
    ]);
    const kinds = new Set(files().map((file) => /(\.d\.c?ts|\.[a-z]+|[A-Z]+|[a-z]+)$/.exec(file)?.[0]));
    expect([...kinds].sort()).toEqual([
      ".cjs",
      ".d.cts",
      ".d.ts",
      ".gz",
      ".js",
      ".json",
      ".md",
      ".mjs",
      ".service",
      ".yml",
      "LICENSE",
      "LICENSES",
      "boot",
      "fetch",
    ]);
    expect(files().filter((file) => /(^|\/)(test|bench|scripts|examples)\//.test(file))).toEqual([
      START_SCRIPT_PATH,
    ]);
  });

  test("the package's manifest names no scripts, because npm would warn of `prepare` at an install", () => {
    const manifest = JSON.parse(readFileSync(join(CHECKOUT, "package.json"), "utf8"));
    expect(JSON.parse(read("package.json"))).toEqual({ ...manifest, scripts: undefined });
  });

  test("the package stays within its size limits", () => {
    const unpacked = files().reduce((sum, file) => sum + statSync(join(installed(), file)).size, 0);
    const packed = statSync(project().tarball).size;
    console.log(`${files().length} files, ${packed} bytes packed, ${unpacked} bytes unpacked`);
    expect(packed).toBeLessThan(3_950_000);
    expect(unpacked).toBeLessThan(14_000_000);
    const all = globSync("node_modules/**", { cwd: project().directory });
    const onDisk = all.reduce((sum, path) => sum + 512 * statSync(join(project().directory, path)).blocks, 0);
    console.log(`${onDisk} bytes on the disk with its dependencies`);
    expect(onDisk).toBeLessThan(20_000_000);
  });

  test("the package keeps doc comments in its type declarations, but not in its JavaScript", () => {
    expect(read("dist/shared/node/node.d.cts")).toContain("/** ");
    expect(read("dist/shared/node/node.js")).not.toContain("/** ");
  });

  test("every relative import in the package resolves to a file", () => {
    const compiled = files().filter((file) => /^dist\/.*\.c?[jt]s$/.test(file));
    const missing = compiled.flatMap((file) =>
      imports(file).flatMap((target) => (compiled.includes(target) ? [] : `${file} names ${target}`)),
    );
    expect(missing).toEqual([]);
    expect(compiled.length).toBeGreaterThan(300);
  });

  test("the package contains no unreachable compiled file", () => {
    const startedByPath = ["bin/raft-lite.js", "dist/cli/lock/watchdog-main.js"];
    const reached = new Set([
      ...startedByPath,
      ...files().filter((file) => file.startsWith("dist/exports/")),
    ]);
    for (const file of reached)
      for (const target of imports(file)) if (/\.(c?js|d\.c?ts)$/.test(target)) reached.add(target);
    expect(files().filter((file) => /\.c?[jt]s$/.test(file) && !reached.has(file))).toEqual([]);
  });

  test("the package includes the licence of every dependency that is bundled into the CLI", () => {
    const code = files()
      .filter((file) => /^dist\/cli\/.*\.js$/.test(file))
      .map(read)
      .join("");
    // The bundler names each module in a comment.
    const bundled = new Set(code.match(/(?<=^\/\/ .*node_modules\/)(@[^/]+\/)?[^/]+(?!.*node_modules)/gm));
    const listed = new Set(read("dist/cli/THIRD-PARTY-LICENSES").match(/^\S+(?= \d+\.\d+\.\d+$)/gm));
    expect([...bundled]).toEqual(expect.arrayContaining(["@aws-sdk/client-ec2", "@peculiar/x509"]));
    expect([...bundled].filter((name) => !listed.has(name))).toEqual([]);
  });

  test("the package includes the licence of the dependency that is bundled into the CommonJS copy", () => {
    expect(read("dist/commonjs/THIRD-PARTY-LICENSES")).toMatch(/^srvx \d/);
  });

  test("the package has four dependencies and no transitive ones", () => {
    const packages = globSync("node_modules/*", { cwd: project().directory })
      .map((path) => relative("node_modules", path))
      .sort();
    expect(packages).toEqual(["commander", "itty-router", "leven", "raft-lite", "srvx"]);
  });
}

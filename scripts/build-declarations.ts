import { globSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { basename, dirname, join } from "node:path";
import { importsOf } from "./imports.ts";

/**
 * Turns the compiler's declarations in dist/ into CommonJS ones, which the entry points' ESM declarations re-export. Each
 * type must be declared once, because two declarations of a class with private members are incompatible. Declarations that
 * no entry point reaches are dropped.
 */
export function buildDeclarations(): void {
  const entries = globSync("dist/exports/*.d.ts");
  const reached = new Set(entries);
  for (const path of reached) for (const imported of writeAsCommonJs(path)) reached.add(imported);
  for (const path of globSync("dist/**/*.d.ts")) rmSync(path);
  for (const path of entries) writeFileSync(path, `export * from "./${basename(path, ".d.ts")}.cjs";\n`);
}

/** Copies a .d.ts file to a .d.cts file, in which `./x.ts` becomes `./x.cjs`. Returns the .d.ts files that it imports. */
function writeAsCommonJs(path: string): string[] {
  const imported: string[] = [];
  const parts: string[] = [];
  const text = readFileSync(path, "utf8");
  let at = 0;
  for (const { specifier, end } of importsOf(path, text)) {
    if (!specifier?.startsWith(".") || !specifier.endsWith(".ts")) continue;
    imported.push(join(dirname(path), specifier.replace(/\.ts$/, ".d.ts")));
    parts.push(text.slice(at, end - '.ts"'.length), ".cjs");
    at = end - '"'.length;
  }
  parts.push(text.slice(at));
  writeFileSync(path.replace(/\.ts$/, ".cts"), parts.join(""));
  return imported;
}

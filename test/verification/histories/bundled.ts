import { cpSync, mkdirSync, mkdtempSync, rmSync, symlinkSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join, resolve } from "node:path";
import { buildCommandLine } from "../../../scripts/build-command-line.ts";
import * as pages from "../../../shared/http/page-html.ts";

/**
 * Builds the package's command line in a folder that is removed when this process exits, and resolves with the program's
 * path. The checkout's dist/ is not used, because another test may be building it.
 */
export async function bundledProgram(): Promise<string> {
  const folder = mkdtempSync(join(tmpdir(), "raft-lite-bundled-"));
  process.once("exit", () => rmSync(folder, { recursive: true, force: true }));
  await buildCommandLine(folder);
  for (const name of ["bin", "package.json"]) cpSync(name, join(folder, name), { recursive: true });
  symlinkSync(resolve("node_modules"), join(folder, "node_modules"), "junction");
  // The bundle imports only this module of the library.
  const lines = Object.entries(pages).map(
    ([name, html]) => `export const ${name} = ${JSON.stringify(html)};`,
  );
  mkdirSync(join(folder, "dist/shared/http"), { recursive: true });
  writeFileSync(join(folder, "dist/shared/http/page-html.js"), lines.join("\n"));
  return join(folder, "bin/raft-lite.js");
}

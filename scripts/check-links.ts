import { globSync, readFileSync, statSync } from "node:fs";
import { brokenReferences } from "./references.ts";

/** Checks that links and file references resolve. */

const NOT_WRITTEN = /^(node_modules|dist|api-reference|coverage|lab-report|failed-histories)$/;
const files = globSync(["**/*", ".ci/*"], { exclude: (path) => NOT_WRITTEN.test(path) })
  .filter((path) => statSync(path).isFile())
  .map((path) => path.replaceAll("\\", "/"))
  // The frozen programs name the files and pages of their own release.
  .filter((path) => !/^test\/package\/programs-0\.13\/(?!README)/.test(path));
const checkout = { files, read: (file: string) => readFileSync(file, "utf8") };
const problems = brokenReferences(checkout);
for (const problem of problems) console.error(problem);
if (problems.length === 0) console.log(`${files.length} files have no broken reference`);
else process.exitCode = 1;

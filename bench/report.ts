import { readFileSync } from "node:fs";
import { join } from "node:path";
import { writeDocuments } from "./documents.ts";
import { refuse } from "./flags.ts";
import type { Results } from "./results.ts";

const USAGE = `npm run bench -- report FILE [FILE…]

Rewrites the figures in README.md, docs/benchmarks.md and docs/performance.svg. FILE is what npm run bench -- --json FILE wrote.
The loads of a later file replace those of the first, so a part can be repeated with --only. The contenders of --with are left out.`;

function read(file: string): Results {
  try {
    const results = JSON.parse(readFileSync(file, "utf8")) as Results;
    if (results.loads === undefined) throw new Error("it holds no results of this benchmark");
    return results;
  } catch (error) {
    refuse(`${file}: ${(error as Error).message}`, USAGE);
  }
}

const files = process.argv.slice(2);
if (files.includes("--help")) console.log(USAGE);
else {
  const [first = refuse("FILE is missing", USAGE), ...later] = files.map(read);
  for (const { loads } of later) Object.assign(first.loads, loads);
  writeDocuments(join(import.meta.dirname, ".."), first);
}

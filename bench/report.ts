import { readFileSync } from "node:fs";
import { join } from "node:path";
import { writeDocuments } from "./documents.ts";
import { refuse } from "./flags.ts";
import type { Results } from "./results.ts";

const USAGE = `npm run bench -- report FILE

Rewrites the figures in README.md, docs/benchmarks.md and docs/performance.svg. FILE is what npm run bench -- --json FILE wrote.`;

const file = process.argv[2] ?? refuse("FILE is missing", USAGE);
if (file === "--help") console.log(USAGE);
else writeDocuments(join(import.meta.dirname, ".."), JSON.parse(readFileSync(file, "utf8")) as Results);

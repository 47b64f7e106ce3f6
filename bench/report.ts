import { readFileSync, writeFileSync } from "node:fs";
import { argv } from "node:process";
import type { Results } from "./results.ts";
import { markdownTable, tablesOf } from "./tables.ts";

/**
 * Replaces the tables of `npm run bench` in docs/benchmarks.md.
 *
 *     npm run bench -- --json results.json --svg docs/performance.svg && npm run bench -- report results.json
 */
const BEGIN = "<!-- begin: npm run bench -->";
const END = "<!-- end: npm run bench -->";
const DOCUMENT = new URL("../docs/benchmarks.md", import.meta.url);

const file = argv[2];
if (file === undefined) {
  console.error("npm run bench -- report FILE, where FILE is what npm run bench -- --json FILE wrote");
  process.exit(2);
}
const results = JSON.parse(readFileSync(file, "utf8")) as Results;
const { machine, settings } = results;
const facts =
  `Measured with Node ${machine.node}, etcd ${machine.etcd ?? "not installed"}, ` +
  `${machine.processors}, ${machine.system}; ${settings.rounds} rounds of ${settings.roundMs / 1000} s, ` +
  `medians (least … greatest), after ${settings.warmUpSeconds.puts} s of puts and ${settings.warmUpSeconds.each} s of each load, values of ${settings.valueBytes} bytes on ${settings.keys.toLocaleString("en")} keys.`;
const document = readFileSync(DOCUMENT, "utf8");
const [from, to] = [document.indexOf(BEGIN), document.indexOf(END)];
if (from < 0 || to < from) throw new Error(`docs/benchmarks.md has no place for tables: ${BEGIN} … ${END}`);
// Without the goals: their figures stand in the other tables.
const tables = tablesOf({ ...results, goals: [] }).map(markdownTable);
const body = [facts, ...tables].join("\n\n");
writeFileSync(DOCUMENT, `${document.slice(0, from + BEGIN.length)}\n${body}\n\n${document.slice(to)}`);

import { join } from "node:path";
import { pathToFileURL } from "node:url";
import type { Simulator } from "./cases.ts";
import { CASES } from "./cases.ts";

/** `probe.ts DIRECTORY CASE FIRST COUNT` runs the simulator in DIRECTORY. It prints the first seed that shows the case, or null. */
const [directory = "", name, first, count] = process.argv.slice(2);
const load = (path: string) => import(pathToFileURL(join(directory, path)).href);
const simulator: Simulator = {
  ...(await load("sim/run-seed.ts")),
  ...(await load("sim/checkers/recordings.ts")),
};
const pinned = CASES.find((one) => one.name === name)!;

let found: number | null = null;
for (let seed = Number(first), left = Number(count); left > 0 && found === null; seed++) {
  if (pinned.canShow?.(seed) === false) continue;
  left--;
  if (await pinned.isShownBy(seed, simulator)) found = seed;
}
console.log(JSON.stringify(found));

import { parseArgs } from "node:util";
import { testSeed } from "../../../scripts/test-seed.ts";
import { loadAdjustableStore } from "./constants.ts";

/** Compares the store with its model for `--count` seeds from `--seed` on, and stops at the first failure. */

const { values } = parseArgs({
  options: {
    seed: { type: "string", default: String(testSeed()) },
    count: { type: "string", default: "1" },
    trace: { type: "boolean", default: false },
  },
});
if (!/^\d+$/.test(values.seed) || !/^\d+$/.test(values.count))
  throw new Error("--seed and --count take whole numbers");
const first = Number(values.seed);
const count = Number(values.count);

await loadAdjustableStore();
const { runSeed } = await import("./run-seed.ts");

for (let seed = first; seed < first + count; seed++) {
  try {
    runSeed(seed, values.trace ? console.log : () => undefined);
  } catch (error) {
    console.log(`seed ${seed} failed: ${(error as Error).stack}`);
    console.log(`replay: node test/verification/store/main.ts --seed ${seed} --trace`);
    process.exitCode = 1;
    break;
  }
}
if (process.exitCode === undefined) console.log(`${count} seeds passed`);

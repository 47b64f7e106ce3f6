import { runScenario, runSeed } from "./run-seed.ts";

const run = process.argv.includes("--objects") ? (seed: number) => runScenario("object", seed) : runSeed;

/** A worker process of pool.ts. It runs each seed that its parent sends, and exits with the parent. */
process.on("message", (seed: number) => {
  void run(seed).then((result) => process.send?.(result));
});
process.on("disconnect", () => process.exit());

import { runObject, runSeed } from "./run-seed.ts";

const run = process.argv.includes("--objects") ? runObject : runSeed;

/** A process of the pool (pool.ts). It ends with its parent. */
process.on("message", (seed: number) => {
  void run(seed).then((result) => process.send?.(result));
});
process.on("disconnect", () => process.exit());

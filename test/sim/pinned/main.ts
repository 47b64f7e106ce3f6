import { availableParallelism } from "node:os";
import type { PinnedCase } from "./cases.ts";
import { CASES } from "./cases.ts";
import { findSeed, isPinned, readSeeds, writeSeeds } from "./seeds.ts";

/** `npm run sim:pin [-- TEXT]` finds new seeds for the stale cases, or for those of them that have TEXT in their name. */

/** A mutant that survives this many seeds shows a gap in the simulator. */
const SEARCHED_SEEDS = 300;

const known = Object.entries(readSeeds()).filter(([name]) => CASES.some((one) => one.name === name));
const seeds = Object.fromEntries(known);
const queue = CASES.filter(({ name }) => name.includes(process.argv[2] ?? ""));
if (queue.length === 0) fail(`no case has ${JSON.stringify(process.argv[2])} in its name`);
else console.log(`trying the seeds of ${queue.length} cases`);

function fail(message: string): void {
  console.error(`FAILED ${message}`);
  process.exitCode = 1;
}

async function pin(pinned: PinnedCase): Promise<void> {
  const { name } = pinned;
  if (await isPinned(pinned, seeds[name])) return;
  const found = await findSeed(pinned, 0, SEARCHED_SEEDS);
  if (found === null) return fail(`${name}: none of ${SEARCHED_SEEDS} seeds shows it`);
  console.log(`${name}: seed ${found}`);
  seeds[name] = found;
  writeSeeds(seeds);
}

async function work(): Promise<void> {
  for (const pinned of remaining)
    await pin(pinned).catch((error) => fail(`${pinned.name}: ${error.message}`));
}

const remaining = queue.values();
writeSeeds(seeds);
await Promise.all(Array.from({ length: availableParallelism() }, work));

import { execFile } from "node:child_process";
import { readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { promisify } from "node:util";
import { mutant } from "../../verification/mutants/mutant.ts";
import type { PinnedCase } from "./cases.ts";

const FILE = join(import.meta.dirname, "seeds.json");
const CHECKOUT = join(import.meta.dirname, "../../..");

/** The seed of each case, by its name. */
export function readSeeds(): Record<string, number> {
  return JSON.parse(readFileSync(FILE, "utf8"));
}

export function writeSeeds(seeds: Readonly<Record<string, number>>): void {
  const sorted = Object.entries(seeds).sort(([a], [b]) => (a < b ? -1 : 1));
  writeFileSync(FILE, `${JSON.stringify(Object.fromEntries(sorted), null, 2)}\n`);
}

/** The first of `count` seeds that shows the case, or null. */
export async function findSeed(pinned: PinnedCase, first: number, count: number): Promise<number | null> {
  using copy = pinned.mutant === null ? null : mutant(pinned.mutant);
  const probe = join(import.meta.dirname, "probe.ts");
  const args = [probe, copy?.directory ?? CHECKOUT, pinned.name, String(first), String(count)];
  const { stdout } = await promisify(execFile)(process.execPath, args);
  return JSON.parse(stdout);
}

/** Runs the pinned seed, and no other. */
export async function isPinned(pinned: PinnedCase, seed: number | undefined): Promise<boolean> {
  return seed !== undefined && (await findSeed(pinned, seed, 1)) === seed;
}

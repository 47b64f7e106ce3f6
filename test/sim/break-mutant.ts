import { execFile } from "node:child_process";
import { join } from "node:path";
import { promisify } from "node:util";
import { mutant } from "../mutants/mutant.ts";

const SEEDS = 300;

/**
 * Simulates a mutant (test/mutants) until `invariant` breaks, which is the only one that is judged. `first` is the seed to
 * begin with; all 300 are run where none finds anything. Resolves with the finding, or null.
 */
export async function breakMutant(
  name: string,
  invariant: string,
  first: number,
  kind: "plain" | "members" | "locks" = "plain",
): Promise<unknown> {
  using faulty = mutant(name);
  const search = join(import.meta.dirname, "find-violation.ts");
  const args = [search, faulty.directory, invariant, String(first), String(SEEDS), kind];
  const { stdout } = await promisify(execFile)(process.execPath, args);
  return JSON.parse(stdout);
}

import { existsSync } from "node:fs";
import { homedir } from "node:os";
import { join } from "node:path";

/** Holds what the benchmarks keep between runs: the packages of commits, and the other products. */
export const CACHE: string = join(process.env.XDG_CACHE_HOME || join(homedir(), ".cache"), "raft-lite-bench");

/** Where `npm run bench -- install` puts the other products. */
export const PRODUCTS: string = join(CACHE, "products");

/** Returns the file at `path` below PRODUCTS, or `otherwise` if it was not installed there. */
export function installedOr(path: string, otherwise: string): string {
  return existsSync(join(PRODUCTS, path)) ? join(PRODUCTS, path) : otherwise;
}

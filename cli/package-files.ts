import { extname, join } from "node:path";

/**
 * Locates the files that the command line reads or runs. In the package this module is bundled into dist/cli, so its parent
 * folder is dist/. In a checkout the parent is the repository's root. Both have the same layout.
 */

const EXTENSION = extname(import.meta.filename);

/** True in a checkout, which runs the TypeScript sources. False in the published package. */
export const RUNS_FROM_SOURCES: boolean = EXTENSION === ".ts";

/** The absolute path of a file. `path` is its path in the repository; scripts/build.ts must put it into dist/. */
export function packageFile(path: string): string {
  return join(import.meta.dirname, "..", path);
}

/**
 * Like `packageFile`, for a module path without its extension. Returns the source in a checkout, and the compiled file in
 * the package.
 */
export function packageModule(path: string): string {
  return packageFile(path + EXTENSION);
}

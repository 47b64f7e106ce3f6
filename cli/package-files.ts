import { extname, join } from "node:path";

/**
 * Finds the files that the command line reads or starts by their path. In the package this module is part of a chunk in
 * dist/cli, so one folder up is dist/ there, and the repository in a checkout. The two have the same layout.
 */

const EXTENSION = extname(import.meta.filename);

/** False in the package. */
export const RUNS_FROM_SOURCES: boolean = EXTENSION === ".ts";

/** The absolute path of a file. `path` is its path in the repository; scripts/build.ts must put it into dist/. */
export function packageFile(path: string): string {
  return join(import.meta.dirname, "..", path);
}

/** The same for a module, named without its extension: the source in a checkout, the compiled file in the package. */
export function packageModule(path: string): string {
  return packageFile(path + EXTENSION);
}

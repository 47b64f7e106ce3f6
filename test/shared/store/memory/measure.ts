import { execFileSync } from "node:child_process";
import type { measurements } from "./measurements.ts";

type Measurements = typeof measurements;

const MODULE = new URL("./measurements.ts", import.meta.url).href;

/**
 * Runs a measurement in a child process, and returns its result. Test files share a large heap, where each forced garbage
 * collection is slow and also frees what earlier tests have left.
 */
export function measure<Name extends keyof Measurements>(
  name: Name,
  ...parameters: Parameters<Measurements[Name]>
): ReturnType<Measurements[Name]> {
  const program = `
    import { enableCompileCache } from "node:module";
    enableCompileCache();
    const { measurements } = await import(${JSON.stringify(MODULE)});
    console.log(JSON.stringify(measurements.${name}(...${JSON.stringify(parameters)})));`;
  const words = ["--expose-gc", "--no-warnings", "--input-type=module", "-e", program];
  return JSON.parse(execFileSync(process.execPath, words, { encoding: "utf8" }));
}

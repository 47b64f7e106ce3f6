import { Session } from "node:inspector/promises";
import { pathToFileURL } from "node:url";
import { setFlagsFromString } from "node:v8";

/** Returns how often each function was called since the previous call, the most frequent first. */
export type TakeCalls = () => Promise<[name: string, count: number][]>;

/**
 * Starts counting the function calls in the product's sources below `root`. Load those sources afterwards, because V8 misses
 * some functions that were loaded earlier.
 */
export async function countCalls(root: string): Promise<TakeCalls> {
  // V8 does not count calls in optimized code.
  setFlagsFromString("--max-optimized-bytecode-size=0");
  setFlagsFromString("--no-maglev");
  const inspector = new Session();
  inspector.connect();
  await inspector.post("Profiler.enable");
  await inspector.post("Profiler.startPreciseCoverage", { callCount: true, detailed: false });
  const base = pathToFileURL(`${root}/`).href;
  return async () => {
    const { result } = await inspector.post("Profiler.takePreciseCoverage");
    return result
      .filter(({ url }) => ["shared", "ec2-node", "worker"].some((part) => url.startsWith(`${base}${part}/`)))
      .flatMap(({ url, functions }) =>
        functions.map(({ functionName, ranges }): [string, number] => [
          `${url.slice(base.length)} ${functionName || "(anonymous)"}`,
          ranges[0]!.count,
        ]),
      )
      .filter(([, count]) => count > 0)
      .sort((a, b) => b[1] - a[1]);
  };
}

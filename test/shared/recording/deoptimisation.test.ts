import { execFileSync } from "node:child_process";
import { expect, test } from "vitest";
import { NODE } from "../../support/process/sandbox.ts";

test("TermRuns stays optimised after V8 changes the hidden class of a similar object literal", () => {
  const source = new URL("../../../shared/recording/term-runs.ts", import.meta.url);
  const program = `
    const { TermRuns } = await import(${JSON.stringify(source)});
    const runs = new TermRuns([[1, 1]], 1);
    %PrepareFunctionForOptimization(runs.append);
    runs.append(1, 2);
    globalThis.similar = { first: Infinity, b: 0, c: 0, d: 0, e: 0 };
    for (let last = 3; last < 13; last++) {
      %PrepareFunctionForOptimization(runs.append);
      %OptimizeFunctionOnNextCall(runs.append);
      runs.append(1, last);
    }`;
  const flags = ["--allow-natives-syntax", "--trace-opt", "--trace-deopt", "--input-type=module"];
  const trace = execFileSync(NODE, [...flags, "-e", program], { encoding: "utf8" });
  expect(trace).toMatch(/completed .*JSFunction append/);
  expect(trace).not.toMatch(/deoptimizing .*JSFunction append/);
});

import { expect } from "vitest";
import type { Deployment, Run } from "./deployment.ts";

/** Runs a command, and expects that it sends AWS nothing but reads and dry runs. */
export async function runUnchanged(d: Deployment, line: string): Promise<Run> {
  const before = d.cloud.calls.length;
  const run = await d.type(line);
  const changes = d.cloud.calls
    .slice(before)
    .filter(({ operation, input }) => !/^(Describe|Get|Head|List)/.test(operation) && input.DryRun !== true);
  expect(
    changes.map(({ operation }) => operation),
    line,
  ).toEqual([]);
  return run;
}

import { kindOf } from "../replica/state-machine/kind.ts";
import type { CommandRunner } from "./objects/command-runner.ts";

/** Returns undefined unless `machine` is an object of `defineObject`. */
export function runnerOf(machine: object): CommandRunner | undefined {
  const kind = kindOf(machine);
  return "run" in kind ? (kind as CommandRunner) : undefined;
}

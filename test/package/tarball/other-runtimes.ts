import { globSync } from "node:fs";
import { join } from "node:path";
import type { Running } from "../../support/process/running.ts";
import type { Sandbox } from "../../support/process/sandbox.ts";
import { pack, run } from "./project.ts";

export interface Runtime {
  readonly name: string;
  /** Its makers' npm package. */
  readonly spec: string;
  /** A pattern for its executable, below `node_modules`. */
  readonly executable: string;
  /** The words that run a script without downloading anything. */
  readonly words: readonly string[];
  /** Turns off its update checks, telemetry and crash reports. */
  readonly env: NodeJS.ProcessEnv;
}

export const BUN: Runtime = {
  name: "Bun",
  spec: "bun@1.5.0",
  executable: "@oven/*/bin/bun",
  words: ["--no-install"],
  env: { DO_NOT_TRACK: "1" },
};

export const DENO: Runtime = {
  name: "Deno",
  spec: "deno@2.9.11",
  executable: "@deno/*/deno",
  words: ["run", "-A", "--cached-only"],
  env: { DENO_NO_UPDATE_CHECK: "1" },
};

export type RunScript = (name: string, args: readonly string[], variables?: NodeJS.ProcessEnv) => Running;

/** Installs the package and `runtime` into the directory `project`. Returns a function that runs a script there. */
export function installWith(runtime: Runtime, sandbox: Sandbox, project: string): RunScript {
  // The install scripts only move the binary, and Bun's may download it from another place than npm's.
  const flags = ["--prefix", project, "--no-audit", "--prefer-offline", "--ignore-scripts"];
  run("npm", ["install", ...flags, pack(project), runtime.spec], project);
  const executable = globSync(join(project, "node_modules", runtime.executable))[0]!;
  return (name, args, variables) => {
    const env = { ...runtime.env, HOME: project, PATH: process.env.PATH, ...variables };
    return sandbox.run(name, executable, [...runtime.words, ...args], { cwd: project, env });
  };
}

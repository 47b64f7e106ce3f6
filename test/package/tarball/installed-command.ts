import { join } from "node:path";
import { expect } from "vitest";
import type { Running } from "../../support/process/running.ts";
import type { Sandbox } from "../../support/process/sandbox.ts";
import type { Project } from "./project.ts";

/** `raft-lite` of the installed package under one Node. It runs in the sandbox's directory. */
export class InstalledCommand {
  readonly sandbox: Sandbox;
  /** Holds no setting for AWS, so no test finds the credentials of the machine. */
  readonly env: NodeJS.ProcessEnv;
  readonly #node: string;
  readonly #file: string;
  readonly #lines: string[] = [];

  constructor(sandbox: Sandbox, project: Project, runtimeName: string) {
    const runtime = project.runtime(runtimeName);
    const others = Object.entries(project.environment(runtime)).filter(([name]) => !name.startsWith("AWS_"));
    this.sandbox = sandbox;
    this.env = { ...Object.fromEntries(others), HOME: sandbox.directory, AWS_EC2_METADATA_DISABLED: "true" };
    this.#node = runtime;
    this.#file = join(project.installed, "bin/raft-lite.js");
  }

  start(words: readonly string[], env: NodeJS.ProcessEnv = {}): Running {
    const line = words.join(" ");
    this.#lines.push(line);
    return this.sandbox.run(line, this.#node, [this.#file, ...words], { env: { ...this.env, ...env } });
  }

  /** Runs the command and expects this exit code. Resolves with its stdout and stderr. */
  async run(words: readonly string[], env: NodeJS.ProcessEnv = {}, exitCode = 0): Promise<string> {
    const running = this.start(words, env);
    expect((await running.ended(150_000)).code, running.transcript()).toBe(exitCode);
    return running.stdout + running.stderr;
  }

  hasRun(command: string): boolean {
    return this.#lines.some((line) => `${line} `.startsWith(`${command} `));
  }

  /** The commands that the help lists, with their subcommands: "members", "members remove". */
  async commands(parent: readonly string[] = []): Promise<string[]> {
    const sections = (await this.run([...parent, "--help"])).split("\n\n");
    // The program's own help lists its commands under several headings.
    const list = sections.filter((text) => /^(?!Arguments|Examples)[A-Z][\w ]*:\n/.test(text)).join("\n");
    const names = [...list.matchAll(/^ {2}(?!help\b)([a-z][\w-]*)/gm)].map(([, name]) => [...parent, name!]);
    const below = parent.length === 0 ? await Promise.all(names.map((name) => this.commands(name))) : [];
    return [...names.map((name) => name.join(" ")), ...below.flat()];
  }
}

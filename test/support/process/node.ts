import { rmSync } from "node:fs";
import { join } from "node:path";
import type { Ending, Running, RunOptions } from "./running.ts";
import { TestNode } from "./test-node.ts";
import { withTiming } from "./timings.ts";

/** Where nodes are run. */
export interface Launcher {
  readonly directory: string;
  raftLite(name: string, args: readonly string[], options?: Partial<RunOptions>): Running;
}

export interface NodeSpec {
  readonly id: string;
  readonly port: number;
  /** The node's host. Default: 127.0.0.1. */
  readonly host?: string;
  /** Further words of its command line, as they would be typed. `withTiming` may add an election timeout. */
  readonly words: readonly string[];
  /** The working directory. The node's data directory is `.raft-lite/<id>` inside it. */
  readonly cwd?: string;
  /** Environment variables to add to those of the test process. */
  readonly env?: NodeJS.ProcessEnv;
}

/** One node and the command line that runs it, over all its starts. */
export class ProcessNode extends TestNode {
  readonly port: number;
  /** The node's current or most recent process. */
  #process: Running | null = null;
  readonly #processes: Running[] = [];
  readonly #sandbox: Launcher;
  readonly #spec: NodeSpec;

  constructor(sandbox: Launcher, spec: NodeSpec) {
    super(spec.id, `http://${spec.host ?? "127.0.0.1"}:${spec.port}`);
    this.#sandbox = sandbox;
    this.#spec = spec;
    this.port = spec.port;
  }

  get dataDirectory(): string {
    return join(this.#spec.cwd ?? this.#sandbox.directory, ".raft-lite", this.id);
  }

  override get running(): boolean {
    return this.#process !== null && this.#process.ending === null;
  }

  get process(): Running {
    if (this.#process === null) throw new Error(`node ${this.id} was never started`);
    return this.#process;
  }

  override get lines(): readonly string[] {
    return this.#processes.flatMap((process) => process.lines);
  }

  /** Starts the node, always with the same command line. Does not wait until it is ready. */
  override start(): Running {
    if (this.running) throw new Error(`node ${this.id} runs already`);
    const { id, port, words, cwd, env } = this.#spec;
    const args = ["node", "--id", id, "--port", String(port), ...withTiming(words)];
    const options = {
      ...(cwd !== undefined && { cwd }),
      ...(env !== undefined && { env: { ...process.env, ...env } }),
    };
    this.#process = this.#sandbox.raftLite(`node ${id}`, args, options);
    this.#processes.push(this.#process);
    return this.#process;
  }

  async started(): Promise<void> {
    await this.process.line(new RegExp(`^\\[Node ${this.id}\\] Started on port ${this.port}( \\(|$)`));
  }

  override kill(): Promise<void> {
    return this.process.kill();
  }

  /** Sends a signal, by default SIGINT (Ctrl+C), and waits for the process to exit. */
  stop(signal: NodeJS.Signals = "SIGINT"): Promise<Ending> {
    this.process.signal(signal);
    return this.process.ended();
  }

  wipe(): void {
    rmSync(this.dataDirectory, { recursive: true });
  }
}

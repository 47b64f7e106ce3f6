import type { ChildProcess } from "node:child_process";
import { spawn } from "node:child_process";
import { IS_WINDOWS } from "../machine.ts";
import { LIMIT_MS, until } from "../until.ts";
import { hasTool } from "./find-tool.ts";

export interface Ending {
  readonly code: number | null;
  readonly signal: NodeJS.Signals | null;
}

export interface RunOptions {
  readonly cwd: string;
  readonly env?: NodeJS.ProcessEnv;
  /** The user to run the process as. Only root may set it. */
  readonly uid?: number;
}

/**
 * A command prefix that makes the kernel kill the command when this process dies (prctl(2), PR_SET_PDEATHSIG), so that an
 * aborted test run leaves no nodes behind.
 */
const LEASH = ["setpriv", "--pdeathsig", "KILL"];
const leash = hasTool(LEASH[0]!, [...LEASH.slice(1), "true"]) ? LEASH : [];

/** A test's child process. It has its own process group, as if started from a terminal. */
export class Running {
  readonly name: string;
  readonly pid: number;
  /** The complete lines of stdout and stderr, in order of arrival. */
  readonly lines: string[] = [];
  stdout = "";
  stderr = "";
  /** How the process ended. Set once all its output has been read. */
  ending: Ending | null = null;
  #isGone = false;
  readonly #child: ChildProcess;
  readonly #startedAt = performance.now();
  readonly #transcript: string[] = [];

  constructor(name: string, command: string, args: readonly string[], options: RunOptions) {
    this.name = name;
    const [program, ...words] = [...leash, command, ...args] as [string, ...string[]];
    this.#child = spawn(program, words, {
      cwd: options.cwd,
      env: options.env ?? process.env,
      stdio: ["ignore", "pipe", "pipe"],
      detached: !IS_WINDOWS,
      ...(options.uid !== undefined && { uid: options.uid, gid: options.uid }),
    });
    this.pid = this.#child.pid ?? 0;
    this.#note(`$ ${[command, ...args].join(" ")} (pid ${this.pid})`);
    this.#read("stdout");
    this.#read("stderr");
    this.#child.on("exit", () => {
      this.#isGone = true;
    });
    this.#child.on("error", (error) => this.#end({ code: null, signal: null }, String(error)));
    this.#child.on("close", (code, signal) => this.#end({ code, signal }, signal ?? `exit code ${code}`));
  }

  #read(name: "stdout" | "stderr"): void {
    let rest = "";
    this.#child[name]?.setEncoding("utf8").on("data", (chunk: string) => {
      this[name] += chunk;
      const lines = (rest + chunk).split("\n");
      rest = lines.pop() ?? "";
      this.lines.push(...lines);
      for (const line of lines) this.#note(name === "stderr" ? `stderr: ${line}` : line);
    });
  }

  #end(ending: Ending, how: string): void {
    if (this.ending !== null) return;
    this.ending = ending;
    this.#note(`ended: ${how}`);
  }

  #note(line: string): void {
    this.#transcript.push(`${(performance.now() - this.#startedAt).toFixed(0).padStart(7)} ms  ${line}`);
  }

  /** All output of the process with its times, for the report of a failed test. */
  transcript(): string {
    return `--- ${this.name}\n${this.#transcript.join("\n")}`;
  }

  /** Waits for the first output line that equals or matches `wanted`. Earlier output counts too. */
  line(wanted: string | RegExp, limitMs = LIMIT_MS): Promise<string> {
    const fits = (line: string) => (typeof wanted === "string" ? line === wanted : wanted.test(line));
    return until(`${this.name} prints ${wanted}`, () => this.lines.find(fits), limitMs);
  }

  count(wanted: RegExp): number {
    return this.lines.filter((line) => wanted.test(line)).length;
  }

  /** Whether the process has exited. Its descendants may still be writing to its output. */
  get isGone(): boolean {
    return this.#isGone;
  }

  /** Signals only this process. Does nothing after it has exited, because its pid may be reused. */
  signal(signal: NodeJS.Signals): void {
    this.#child.kill(signal);
  }

  /** Signals the whole process group, as a terminal does on Ctrl+C. */
  signalGroup(signal: NodeJS.Signals): void {
    if (!this.#isGone && this.pid > 0) process.kill(-this.pid, signal);
  }

  ended(limitMs = LIMIT_MS): Promise<Ending> {
    return until(`${this.name} ends`, () => this.ending, limitMs);
  }

  async kill(): Promise<void> {
    this.signal("SIGKILL");
    await this.ended();
  }
}

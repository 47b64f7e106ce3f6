import type { ChildProcess } from "node:child_process";
import { fork } from "node:child_process";
import { once } from "node:events";
import { join } from "node:path";

type Functions = Readonly<Record<string, (...args: never[]) => unknown>>;

interface Call {
  readonly name: string;
  readonly args: never[];
}

/** Functions of a file in this folder, called in a process of their own, one after the other. */
export class Child<Own extends Functions> {
  readonly #process: ChildProcess;

  /** `wrapper`: a command that replaces itself by the words after it, such as `unshare`. */
  constructor(file: string, wrapper: readonly string[] = []) {
    const [execPath, ...execArgv] = [...wrapper, process.execPath, ...process.execArgv];
    this.#process = fork(join(import.meta.dirname, file), { execPath: execPath!, execArgv });
    this.#rest();
  }

  get pid(): number {
    return this.#process.pid!;
  }

  /** Rejects when the process ends, as it does after an error that no code caught. */
  async call<Name extends keyof Own & string>(
    name: Name,
    ...args: Parameters<Own[Name]>
  ): Promise<Awaited<ReturnType<Own[Name]>>> {
    this.#process.ref();
    this.#process.channel?.ref();
    const over = new AbortController();
    const { signal } = over;
    try {
      const answer = once(this.#process, "message", { signal });
      const end = once(this.#process, "exit", { signal }).then(([code]) => {
        throw new Error(`the process that was to ${name} ended with code ${code}`);
      });
      this.#process.send({ name, args } satisfies Call);
      const [result] = await Promise.race([answer, end]);
      return result;
    } finally {
      over.abort();
      this.#rest();
    }
  }

  /** A process without a call does not keep this one alive, and ends with it. */
  #rest(): void {
    this.#process.unref();
    this.#process.channel?.unref();
  }

  [Symbol.dispose](): void {
    this.#process.kill("SIGKILL");
  }
}

/** In the other process: answers the calls. */
export function answerCalls(functions: Functions): void {
  process.on("disconnect", () => process.exit());
  process.on("message", async ({ name, args }: Call) => {
    process.send?.((await functions[name]!(...args)) ?? null);
  });
}

import { partsOf } from "../../replica/state-machine/command-text.ts";
import { sizeText } from "../../text/size-text.ts";
import type { ChangeOutcome } from "./change-log.ts";
import type { Mirror } from "./mirror.ts";

const LARGE_RESULT_LENGTH = 8 << 10;
const LARGE_MEMORY_BYTES = 64_000_000;

/** Warns about costs that a programmer may not expect: large command results and high memory use. Each warning is given once. */
export class CostWarnings {
  readonly #waiting: string[] = [];
  readonly #warnedCommands = new Set<string>();
  #hasWarnedOfMemory = false;

  /** Warns if a command's result is large. `label` begins with the command's name. */
  checkResult(label: string, { result = "", isRefusal }: ChangeOutcome): void {
    if (isRefusal || result.length <= LARGE_RESULT_LENGTH) return;
    const [name] = partsOf(label);
    if (this.#warnedCommands.has(name)) return;
    this.#warnedCommands.add(name);
    this.#waiting.push(
      `The result of the command ${name} takes ${sizeText(result.length)}, and every result is written to the log. ` +
        "If its handler is an arrow function that returns a collection by accident, put `void` before the expression",
    );
  }

  checkMemory(mirror: Mirror): void {
    if (this.#hasWarnedOfMemory || !mirror.outgrows(LARGE_MEMORY_BYTES)) return;
    this.#hasWarnedOfMemory = true;
    this.#waiting.push(
      `The state takes an estimated ${sizeText(mirror.memory)} of memory, and a Durable Object has 128 MB: ` +
        "remove data, use fewer objects and arrays, or split the state into groups",
    );
  }

  take(): string[] {
    return this.#waiting.splice(0);
  }
}

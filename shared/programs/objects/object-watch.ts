import type { LogIndex } from "../../raft/types.ts";
import type { NodeReporter } from "../../replica/observe/node-reporter.ts";
import type { Service } from "../../replica/services.ts";
import { ANY_INDEX, EVERY_TURN } from "../../replica/services.ts";
import type { Applier } from "../../replica/state-machine/applier.ts";
import { bugText } from "../../replica/state-machine/bug-text.ts";
import type { Fitness } from "../../replica/state-machine/fitness.ts";
import type { Turns } from "../../replica/turns.ts";
import type { CommandRunner } from "./command-runner.ts";

interface WatchParts {
  readonly applier: Applier;
  readonly fitness: Fitness;
  readonly kind: CommandRunner;
  readonly reporter: NodeReporter;
  readonly turns: Turns;
}

/** Follows an object's applied state: logs why the program cannot read it, and the warnings about its costs. */
export class ObjectWatch implements Service {
  /** A read may cause a warning too, so no event covers them all. */
  readonly pollAt: number = EVERY_TURN;
  awaitedIndex: LogIndex = ANY_INDEX;
  readonly #parts: WatchParts;
  #reported: string | null = null;

  constructor(parts: WatchParts) {
    this.#parts = parts;
  }

  /** Commands may be waiting for this state, and it may affect the alarm or this program's ability to serve. */
  applied(): void {
    const { applier, turns } = this.#parts;
    turns.schedule();
    this.awaitedIndex = applier.applied + 1;
  }

  poll(): void {
    const { applier, fitness, kind, reporter } = this.#parts;
    const { problem } = fitness;
    this.awaitedIndex = applier.applied + 1;
    if (problem !== null && problem.message !== this.#reported) {
      reporter.report({ type: "notice", message: problem.message });
      if (problem.bug !== undefined)
        reporter.report({
          type: "program-failed",
          what: "The legacy definition",
          error: bugText(problem.bug),
        });
    }
    this.#reported = problem?.message ?? null;
    for (const warning of kind.costs.takeWarnings())
      reporter.report({ type: "notice", message: `Warning: ${warning}`, isAboutProgram: true });
  }
}

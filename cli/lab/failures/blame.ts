import type { ScenarioResult } from "../cluster/result.ts";
import type { RuleName } from "../evidence/rules.ts";
import { TITLES } from "../evidence/scenario-list.ts";
import type { Scenario } from "../scenarios/scenario.ts";

/** How far a scenario had come when it ended. */
export type ScenarioProgress = "preparing" | "playing" | "decided";

/**
 * Decides which scenarios fail because of a bug in the tested program: the first scenario that reveals the bug, and the
 * scenarios that test for it.
 */
export class Blame {
  readonly #unchosen: readonly Scenario[];
  readonly #notes: Set<string>;
  #coming: readonly Scenario[];
  /** For each violated rule, the number of the first scenario that failed because of it. */
  readonly #known = new Map<RuleName, number>();
  /** Failures that are reported later, under the scenario that is dedicated to the violated rule. */
  readonly #handedOn = new Map<Scenario, ScenarioResult>();

  constructor(chosen: readonly Scenario[], unchosen: readonly Scenario[], notes: Set<string>) {
    this.#coming = chosen;
    this.#unchosen = unchosen;
    this.#notes = notes;
  }

  /**
   * Returns a scenario's final result. Call this once for each chosen scenario, in order, because earlier failures affect
   * later results.
   */
  assign(scenario: Scenario, result: ScenarioResult, progress: ScenarioProgress): ScenarioResult {
    this.#coming = this.#coming.filter((one) => one !== scenario);
    const own = this.#judge(scenario, result, progress);
    const earlier = this.#handedOn.get(scenario);
    const { number, name, title, question } = result;
    const final =
      own.failure !== null || earlier === undefined
        ? own
        : {
            ...earlier,
            number,
            name,
            title,
            question,
            sentences: [`The lab found this fault in "${earlier.title}".`, ...earlier.sentences],
          };
    if (final.failure !== null && !this.#known.has(final.failure.code))
      this.#known.set(final.failure.code, number);
    return final;
  }

  #judge(scenario: Scenario, result: ScenarioResult, progress: ScenarioProgress): ScenarioResult {
    if (result.failure === null) return result;
    const { code } = result.failure;
    const first = this.#known.get(code);
    if (first !== undefined) {
      const isAboutIt = progress !== "preparing" && scenario.about.includes(code);
      return isAboutIt
        ? result
        : afterUnrelatedFault(result, progress, `the fault from scenario ${first} (${code})`);
    }
    const owner = this.#coming.find(({ owns }) => owns === code);
    if (owner !== undefined) {
      if (!this.#handedOn.has(owner)) this.#handedOn.set(owner, result);
      return afterUnrelatedFault(result, progress, `the fault tested by "${TITLES[owner.name]}" (${code})`);
    }
    if (!this.excuses(result)) return result;
    return afterUnrelatedFault(result, progress, `a fault outside the selected scenarios (${code})`);
  }

  /** Whether a failure does not count, because the scenario for its rule was not chosen. If so, adds a note about it. */
  excuses({ failure }: ScenarioResult): boolean {
    const unasked = failure && this.#unchosen.find(({ owns }) => owns === failure.code);
    if (!unasked) return false;
    this.#notes.add(`Not counted because "${TITLES[unasked.name]}" was not selected: ${failure.evidence}.`);
    return true;
  }
}

function afterUnrelatedFault(
  result: ScenarioResult,
  progress: ScenarioProgress,
  fault: string,
): ScenarioResult {
  if (progress !== "decided") return leftOut(result, `${fault} blocked this scenario`);
  return {
    ...result,
    result: "held",
    failure: null,
    sentences: [...result.sentences, `After that, ${fault} appeared.`],
  };
}

export function leftOut(result: ScenarioResult, why: string): ScenarioResult {
  return { ...result, result: "left out", failure: null, sentences: [`Skipped because ${why}.`] };
}

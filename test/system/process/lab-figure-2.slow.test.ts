import { describe, expect } from "vitest";
import { isSolo } from "../../../cli/lab/evidence/scenario-list.ts";
import type { PaperRule } from "../../../cli/lab/report/figure-2.ts";
import { FIGURE_2 } from "../../../cli/lab/report/figure-2.ts";
import { BROKEN_RULES } from "../../cli/lab/students/broken-rules.ts";
import {
  LOST_FIRST_REQUEST,
  pauseAtWrite,
  SLOW_RESTART,
  SLOW_WRITES,
  seededPauses,
} from "../../cli/lab/students/pauses.ts";
import type { Edit } from "../../cli/lab/students/programs.ts";
import type { Run } from "../../support/process/lab-judge.ts";
import { expectCaught, judge, RULES, rounds } from "../../support/process/lab-judge.ts";
import { test } from "../../support/process/sandbox-test.ts";
import { SEED } from "../../support/seed.ts";

/** Breaks each rule of the paper's Figure 2 in a correct program. LAB_ROUNDS=10 repeats the correct one. */

const CHECKED = RULES.filter(({ scenario }) => scenario !== undefined && !isSolo(scenario));
const UNCHECKED = RULES.filter(({ scenario }) => scenario === undefined);

/** Includes a leader change for `follower-failure`: a node that persists its term restarts with a stale term only after one. */
const listFor = (scenario: PaperRule["scenario"]): string =>
  scenario === "follower-failure" ? "2-4" : `2,${scenario}`;

function expectListed(run: Run, text: string): void {
  expect(run.verdict, run.summary).toBe("passed");
  for (const report of [run.unchecked, run.html, run.markdown]) expect(report).toContain(text);
}

function expectCaughtOrListed(run: Run, text: string): void {
  if (run.verdict === "failed") expectCaught(run);
  else expectListed(run, text);
}

describe.concurrent("the lab", { timeout: 180_000 }, () => {
  test(
    "the lab passes a correct Raft program, and checks every rule that it has a check for",
    rounds,
    async ({ sandbox }) => {
      const run = await judge(sandbox, "lab", []);
      expect(run.summary).toBe("12 of 12 scenarios passed.");
      expect(run.unchecked).toEqual(UNCHECKED.map(({ text }) => text));
      for (const { text } of UNCHECKED) expectListed(run, text);
    },
  );

  test.for(CHECKED)(
    "the lab detects a violation of $name in the scenario $scenario",
    async ({ edits, scenario }, { sandbox }) => {
      expectCaught(await judge(sandbox, "lab", edits, "--scenarios", listFor(scenario), "--patience", "6"));
    },
  );

  test.for(CHECKED)(
    "without /status, the lab detects a violation of $name or lists the rule as unchecked",
    async ({ edits, scenario, text }, { sandbox }) => {
      expectCaughtOrListed(
        await judge(sandbox, "none", edits, "--scenarios", `2,${scenario}`, "--patience", "6"),
        text,
      );
    },
  );

  test.for(UNCHECKED)(
    "the lab detects a violation of $name or lists the rule as unchecked",
    async ({ edits, text }, { sandbox }) => {
      expectCaughtOrListed(await judge(sandbox, "lab", edits, "--patience", "6"), text);
    },
  );

  test("the lab lists the prevLogTerm rule as unchecked if the leader always sends its whole log", async ({
    sandbox,
  }) => {
    const edits = [
      ...BROKEN_RULES["resets-next-index"],
      ...BROKEN_RULES["advances-next-index"],
      ...BROKEN_RULES["checks-prev-term"],
    ];
    expectListed(await judge(sandbox, "lab", edits, "--scenarios", "7"), FIGURE_2["checks-prev-term"].text);
  });

  test("the lab detects a node that ignores log length when voting, even if no write followed the last election", async ({
    sandbox,
  }) => {
    const { failure } = await judge(sandbox, "lab", BROKEN_RULES["compares-lengths"], "--scenarios", "8,9");
    expect(failure?.code).toBe("leader-is-complete");
  });
});

describe.concurrent("the lab, with nodes that pause", { timeout: 180_000 }, () => {
  test.for(CHECKED)(
    "seeded pauses do not hide a violation of $name",
    async ({ name, edits, scenario }, { sandbox }) => {
      const paused = [...edits, ...seededPauses(`${SEED} ${name}`)];
      expectCaught(await judge(sandbox, "lab", paused, "--scenarios", listFor(scenario)));
    },
  );

  test.for([...new Set(CHECKED.map(({ scenario }) => scenario))])(
    "seeded pauses do not fail a correct program in %s, and leave none of its rules unchecked",
    async (scenario, { sandbox }) => {
      const pauses = seededPauses(`${SEED} ${scenario}`);
      const run = await judge(sandbox, "lab", pauses, "--scenarios", listFor(scenario));
      expect(run.code, run.summary).toBe(0);
      const own = CHECKED.filter((rule) => rule.scenario === scenario);
      expect(own.filter(({ text }) => run.unchecked.includes(text)).map(({ name }) => name)).toEqual([]);
    },
  );

  test.for(["2-4,6", "2,7", "2,8-10"])(
    "seeded pauses do not fail a correct program without /status in the scenarios %s",
    async (list, { sandbox }) => {
      const run = await judge(sandbox, "none", seededPauses(`${SEED} ${list}`), "--scenarios", list);
      expect(run.code, run.summary).toBe(0);
    },
  );

  test.for([
    [
      "compares-lengths",
      "an election before the missed write",
      pauseAtWrite("late", "before"),
      "leader-is-complete",
    ],
    ["needs-majority", "a write that outlasts an election timeout", SLOW_WRITES, "one-leader"],
    [
      "drops-rest",
      "a retried write that lengthens the majority's log",
      pauseAtWrite("stays", "before"),
      "logs-match",
    ],
    ["term-from-append", "a restarted node that raises its term itself", SLOW_RESTART, "elects-leader"],
    ["frees-vote", "a voter that has never voted", LOST_FIRST_REQUEST, "elects-leader"],
    ["saves-term", "restarted nodes that start elections at once", SLOW_RESTART, "survives-restart"],
  ] as const)("a violation of %s is not hidden by %s", async ([name, , pause, code], { sandbox }) => {
    const list = listFor(FIGURE_2[name].scenario);
    const run = await judge(sandbox, "lab", [...BROKEN_RULES[name], ...pause], "--scenarios", list);
    expect(run.failure?.code, run.summary).toBe(code);
  });

  test("a response that comes after the lab's timeout does not hide an OK without a majority", async ({
    sandbox,
  }) => {
    const edits = [...BROKEN_RULES["responds-after-commit"], ...pauseAtWrite("lost", "after")];
    const run = await judge(sandbox, "lab", edits, "--scenarios", "2,7", "--patience", "6");
    expect(run.failure?.code, run.summary).toBe("majority-commits");
  });

  test("an election after the last write does not hide a log that is saved only with a new term", async ({
    sandbox,
  }) => {
    const unsaved: Edit[] = [
      ["[entry]\n                self.save()", "[entry]"],
      ['request["cmd"]})\n        self.save()', 'request["cmd"]})'],
    ];
    const run = await judge(
      sandbox,
      "lab",
      [...unsaved, ...pauseAtWrite("last", "after")],
      "--scenarios",
      "2,10",
    );
    expect(run.failure?.code, run.summary).toBe("survives-restart");
  });
});

import { readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { describe, expect } from "vitest";
import { FIGURE_2 } from "../../../cli/lab/report/figure-2.ts";
import { Random } from "../../../sim/random.ts";
import { BROKEN_RULES, WHOLE_PAPER } from "../../cli/lab/students/broken-rules.ts";
import type { Edit } from "../../cli/lab/students/programs.ts";
import { HANGS_AFTER_LOSS, ONLY_ELECTS, PRE_VOTE, programWith } from "../../cli/lab/students/selections.ts";
import { labRun } from "../../support/process/lab-run.ts";
import type { Sandbox } from "../../support/process/sandbox.ts";
import { CHECKOUT, test } from "../../support/process/sandbox-test.ts";
import { SEED } from "../../support/seed.ts";

/** Runs the lab with the guide's `--scenarios` lists. LAB_SUBSETS=N adds each scenario alone, and N random subsets. */

const guide = readFileSync(join(CHECKOUT, "docs/start/test-your-raft.md"), "utf8");
const ELECTIONS = /only elects.*--scenarios ([\d,]+)/.exec(guide)![1]!;
const lists = [...guide.match(/(?<=--scenarios )[\d,-]+/g)!, "-old-log"];
if (process.env.LAB_SUBSETS !== undefined) {
  const numbers = Array.from({ length: 12 }, (_, at) => String(at + 1));
  const random = new Random(SEED, "subsets");
  const draw = () => random.shuffle(numbers).slice(0, random.int(2, 5)).join();
  lists.push(...numbers, ...Array.from({ length: Number(process.env.LAB_SUBSETS) }, draw));
}

function judge(sandbox: Sandbox, edits: readonly Edit[], list: string, ...words: string[]) {
  const file = join(sandbox.directory, "node.py");
  writeFileSync(file, programWith(...edits));
  const template = `cd {dir} && python3 '${file}' --id {id} --port {port} --peers {peers}`;
  return labRun(sandbox, "--cmd", template, `--scenarios=${list}`, ...words);
}

describe.concurrent("the lab", { timeout: 180_000 }, () => {
  test.for([...new Set([...lists, "12"])])(
    "passes a correct program with --scenarios %s",
    async (list, { sandbox }) => {
      const { verdict, summary } = await judge(sandbox, WHOLE_PAPER, list);
      expect(verdict, summary).toBe("passed");
    },
  );

  // Scenarios 11 and 12 need --cmd.
  test.for(lists.filter((list) => !/^(1[12],?)+$/.test(list)))(
    "passes Raft Lite with --scenarios %s",
    async (list, { sandbox }) => {
      const { verdict, summary } = await labRun(sandbox, `--scenarios=${list}`);
      expect(verdict, summary).toBe("passed");
    },
  );

  test.for([
    ["without", []],
    ["with", PRE_VOTE],
  ] as const)("passes a program that only elects, %s pre-vote", async ([, edits], { sandbox }) => {
    const { summary, notes } = await judge(sandbox, [ONLY_ELECTS, ...edits], ELECTIONS);
    expect(summary).toBe("5 of 5 scenarios passed.");
    expect(notes).toEqual(["Only elections were tested."]);
  });

  test("does not ask a program that only elects for a log or a commitIndex", async ({ sandbox }) => {
    const shortStatus: Edit = [', "log": self.log, "commitIndex": self.commit_index', ""];
    const { notes } = await judge(sandbox, [ONLY_ELECTS, shortStatus], ELECTIONS);
    expect(notes).toEqual(["Only elections were tested."]);
  });

  test("names the election scenarios that were not chosen", async ({ sandbox }) => {
    const { notes } = await judge(sandbox, [ONLY_ELECTS], "1,3,6");
    expect(notes).toEqual([
      "Only elections were tested.",
      'Not selected: "Two candidates in one term", "The rules of voting".',
    ]);
  });

  test("names all scenarios that were not chosen, and a double vote that none of the chosen ones fails", async ({
    sandbox,
  }) => {
    const run = await judge(sandbox, [...WHOLE_PAPER, ...BROKEN_RULES["votes-once"]], "1,11,12");
    expect(run.notes.find((note) => note.startsWith("Not selected"))?.match(/".*?"/g)).toHaveLength(9);
    expect([run.code, run.summary]).toEqual([0, expect.stringContaining("seems to vote for two candidates")]);
    expect(run.markdown).toMatch(
      /^\| \[11\. .* passed \| Skipped .*votes-for-itself because A seems to vote for two/m,
    );
  });

  test("says that pre-vote stopped the second candidate, and confirms no rule by that", async ({
    sandbox,
  }) => {
    const run = await judge(sandbox, PRE_VOTE, "8");
    expect(run.scenarios[0]!.caveat, run.markdown).toMatch(/^Pre-vote stopped [ABC]/);
    expect(run.unchecked).toContain(FIGURE_2["votes-once"].text);
  });

  test.for([
    ["hangs", [HANGS_AFTER_LOSS], "answers"],
    ["never stands again", BROKEN_RULES["stands-again"], "elects-leader"],
  ] as const)("fails a candidate that %s after a lost election", async ([, edits, code], { sandbox }) => {
    const { failure, summary } = await judge(sandbox, [ONLY_ELECTS, ...edits], ELECTIONS, "--patience", "6");
    expect(failure?.code, summary).toBe(code);
  });
});

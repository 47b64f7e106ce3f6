import { readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { describe, expect } from "vitest";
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
    expect(notes).toEqual(["Only elections were tested.", 'Not selected: "Two candidates in one term".']);
  });

  test.for([
    ["hangs", [HANGS_AFTER_LOSS], "answers"],
    ["never stands again", BROKEN_RULES["stands-again"], "elects-leader"],
  ] as const)("fails a candidate that %s after a lost election", async ([, edits, code], { sandbox }) => {
    const { failure, summary } = await judge(sandbox, [ONLY_ELECTS, ...edits], ELECTIONS, "--patience", "6");
    expect(failure?.code, summary).toBe(code);
  });
});

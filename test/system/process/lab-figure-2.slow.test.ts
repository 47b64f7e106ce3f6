import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { describe, expect } from "vitest";
import { isSolo } from "../../../cli/lab/evidence/scenario-list.ts";
import type { PaperRule } from "../../../cli/lab/report/figure-2.ts";
import { FIGURE_2 } from "../../../cli/lab/report/figure-2.ts";
import { BROKEN_RULES, WHOLE_PAPER } from "../../cli/lab/students/broken-rules.ts";
import type { Dialect } from "../../cli/lab/students/dialects.ts";
import { DIALECTS, LINGERING_PORT, NO_OP } from "../../cli/lab/students/dialects.ts";
import {
  LOST_FIRST_REQUEST,
  pauseAtWrite,
  SLOW_RESTART,
  SLOW_WRITES,
  seededPauses,
} from "../../cli/lab/students/pauses.ts";
import type { Edit, Student } from "../../cli/lab/students/programs.ts";
import { FURTHER_STUDENTS, sourceOf } from "../../cli/lab/students/programs.ts";
import { PRE_VOTE } from "../../cli/lab/students/selections.ts";
import { labRun } from "../../support/process/lab-run.ts";
import type { Sandbox } from "../../support/process/sandbox.ts";
import { CHECKOUT, test } from "../../support/process/sandbox-test.ts";
import { SEED } from "../../support/seed.ts";

/** Breaks each rule of the paper's Figure 2 in a correct program. LAB_ROUNDS=10 repeats the correct one. */

type Run = Awaited<ReturnType<typeof labRun>>;

const rounds = { repeats: Number(process.env.LAB_ROUNDS ?? 1) - 1 };
const RULES = Object.entries<PaperRule>(FIGURE_2).map(([name, rule]) => ({
  ...rule,
  name,
  edits: BROKEN_RULES[name as keyof typeof FIGURE_2],
}));
const CHECKED = RULES.filter(({ scenario }) => scenario !== undefined && !isSolo(scenario));
const SOLO = RULES.filter(({ scenario }) => scenario !== undefined && isSolo(scenario));
const UNCHECKED = RULES.filter(({ scenario }) => scenario === undefined);

/** Includes a leader change for `follower-failure`: a node that persists its term restarts with a stale term only after one. */
const listFor = (scenario: PaperRule["scenario"]): string =>
  scenario === "follower-failure" ? "2-4" : `2,${scenario}`;

function judge(
  sandbox: Sandbox,
  status: Student["status"],
  edits: readonly Edit[],
  ...words: string[]
): Promise<Run> {
  const file = join(sandbox.directory, "node.py");
  writeFileSync(
    file,
    sourceOf({ ...FURTHER_STUDENTS[0]!, peers: "urls", status }, false, [...WHOLE_PAPER, ...edits]),
  );
  return labRun(
    sandbox,
    "--cmd",
    `cd {dir} && python3 '${file}' --id {id} --port {port} --peers {peers}`,
    ...words,
  );
}

/** Checks that the lab failed the program for a Raft violation. A mere Python exception from the edit would prove nothing. */
function expectCaught({ verdict, summary, markdown }: Run): void {
  expect(verdict, summary).toBe("failed");
  expect(markdown).not.toMatch(/(Name|Type|Syntax|Indentation|Attribute)Error/);
}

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

describe.concurrent("the lab, playing a node's peers,", { timeout: 180_000 }, () => {
  /** A check of a restart or of logs in a vote runs only together with the scenario for that. */
  const NEEDED: Record<string, string> = { "saves-vote": "10,", "compares-last-terms": "9," };

  test.for(SOLO)("names $name as the broken rule", rounds, async ({ name, edits, scenario }, { sandbox }) => {
    const run = await judge(sandbox, "lab", edits, "--scenarios", `${NEEDED[name] ?? ""}${scenario}`);
    expectCaught(run);
    const { failure } = run.scenarios.at(-1)!;
    expect(failure).toMatchObject({ code: "breaks-rule", rules: [name] });
    expect(failure!.exchanges.length).toBeGreaterThan(1);
  });

  test("skips a program whose pre-vote it cannot tell from a vote", async ({ sandbox }) => {
    const marked: Edit[] = [
      [
        "return json.load(reply)",
        'answer = json.load(reply)\n            if answer.get("vote_granted") is False:\n                node.term = max(node.term, answer["term"])\n            return answer',
      ],
      [
        '"/pre_vote", {"term": self.term + 1}',
        '"/request_vote", {"term": self.term + 1, "candidate_id": args.id, "phase": "pre"}',
      ],
      [
        'request = {"term": self.term, "candidate_id": args.id}',
        'request = {"term": self.term, "candidate_id": args.id, "phase": "real"}',
      ],
      ["request.update(last_log_index=last, last_log_term=self.term_at(last))", "pass"],
      ['(request["last_log_term"], request["last_log_index"]) >= own', "True"],
      [
        "def request_vote(self, request):\n",
        'def request_vote(self, request):\n        if request["phase"] == "pre":\n            return 200, {"term": self.term, "vote_granted": request["term"] > self.term}\n',
      ],
    ];
    const run = await judge(sandbox, "lab", [...PRE_VOTE, ...marked], "--scenarios", "11");
    expect(run.scenarios[0]!.sentences).toEqual(["Skipped because A sends two kinds of RequestVote."]);
  });

  test.for(Object.entries(DIALECTS))("passes a program with %s", rounds, async ([, dialect], { sandbox }) => {
    const { edits, status = "lab", skipped = [] }: Dialect = dialect;
    const run = await judge(sandbox, status, edits, "--scenarios", "9-12");
    expect(run.summary).toBe("4 of 4 scenarios passed.");
    expect(SOLO.filter(({ text }) => run.unchecked.includes(text)).map(({ name }) => name)).toEqual(skipped);
  });

  test.for(["keeps-matching", "appends-once", "counts-sent"] as const)(
    "names %s in a program that sets nextIndex after its no-op",
    async (name, { sandbox }) => {
      const run = await judge(sandbox, "lab", [...BROKEN_RULES[name], NO_OP], "--scenarios", "12");
      expect(run.failure?.rules).toEqual([name]);
    },
  );

  test("does not fail Raft Lite itself", rounds, async ({ sandbox }) => {
    const node = `'${process.execPath}' '${join(CHECKOUT, "bin/raft-lite.js")}' node --host 127.0.0.1`;
    const template = `${node} --id {id} --port {port} --peers {peers} --data-dir {dir}`;
    const run = await labRun(sandbox, "--cmd", template, "--scenarios", "1,11,12");
    expect(run.verdict, run.summary).toBe("passed");
  });

  test("waits until a killed node has closed its port", async ({ sandbox }) => {
    const run = await judge(sandbox, "lab", [LINGERING_PORT], "--scenarios", "11");
    expect(run.scenarios[0]!.sentences.filter((text) => text.startsWith("Confirmed"))).toHaveLength(5);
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

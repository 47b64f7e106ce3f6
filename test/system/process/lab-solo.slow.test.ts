import { join } from "node:path";
import { describe, expect } from "vitest";
import { isSolo } from "../../../cli/lab/evidence/scenario-list.ts";
import { FIGURE_2 } from "../../../cli/lab/report/figure-2.ts";
import { BROKEN_RULES } from "../../cli/lab/students/broken-rules.ts";
import type { Dialect } from "../../cli/lab/students/dialects.ts";
import {
  COURSE_APPENDS,
  DIALECTS,
  LINGERING_PORT,
  NO_LOG_IN_VOTES,
  NO_OP,
  NO_TERM_IN_REPLIES,
} from "../../cli/lab/students/dialects.ts";
import type { Edit } from "../../cli/lab/students/programs.ts";
import { PRE_VOTE } from "../../cli/lab/students/selections.ts";
import type { SoloFault } from "../../cli/lab/students/solo-faults.ts";
import { BREAKDOWNS, SOLO_FAULTS } from "../../cli/lab/students/solo-faults.ts";
import type { Run } from "../../support/process/lab-judge.ts";
import { expectCaught, judge, RULES, rounds } from "../../support/process/lab-judge.ts";
import { labRun } from "../../support/process/lab-run.ts";
import { CHECKOUT, test } from "../../support/process/sandbox-test.ts";

/** Scenarios 11 and 12, on correct and faulty programs. LAB_ROUNDS=10 repeats the verdicts. */

const SOLO = RULES.filter(({ scenario }) => scenario !== undefined && isSolo(scenario));

/** The sentences of scenarios 11 and 12. */
const said = ({ scenarios }: Run): string =>
  scenarios
    .flatMap(({ name, sentences, failure }) => (isSolo(name) ? [...sentences, failure?.evidence] : []))
    .join("\n");

describe.concurrent("the lab, playing a node's peers,", { timeout: 180_000 }, () => {
  /** A check of a restart or of logs in a vote runs only together with the scenario for that. */
  const NEEDED: Record<string, string> = { "saves-vote": "10,", "compares-last-terms": "9," };
  const listFor = (rule: SoloFault["rule"]): string => (NEEDED[rule] ?? "") + FIGURE_2[rule].scenario;

  test.for(SOLO)("names $name as the broken rule", rounds, async ({ name, edits, scenario }, { sandbox }) => {
    const run = await judge(sandbox, "lab", edits, "--scenarios", `${NEEDED[name] ?? ""}${scenario}`);
    expectCaught(run);
    const { failure } = run.scenarios.at(-1)!;
    expect(failure).toMatchObject({ code: "breaks-rule", rules: [name] });
    expect(failure!.exchanges.length).toBeGreaterThan(1);
  });

  test.for(Object.entries(SOLO_FAULTS))(
    "does not confirm a program that %s",
    rounds,
    async ([, fault], { sandbox }) => {
      const { rule, edits, status = "lab", skip } = fault;
      const run = await judge(sandbox, status, edits, "--scenarios", listFor(rule));
      expect(run.scenarios.at(-1)!.failure?.rules, said(run)).toEqual(
        skip === undefined ? [rule] : undefined,
      );
      if (skip === undefined) expectCaught(run);
      else expect(said(run)).toMatch(new RegExp(`Skipped ${rule} because .*${skip}`));
      expect(run.unchecked).toContain(FIGURE_2[rule].text);
    },
  );

  test.for(SOLO)(
    "confirms $name once its hint has been applied to the letter",
    rounds,
    async ({ name }, { sandbox }) => {
      const { rule, edits, repair } = Object.values(SOLO_FAULTS).find(
        (fault) => fault.rule === name && fault.repair,
      )!;
      const run = await judge(sandbox, "lab", [...edits, ...repair!], "--scenarios", listFor(rule));
      expect(run.verdict, run.summary).toBe("passed");
      expect(run.unchecked, said(run)).not.toContain(FIGURE_2[rule].text);
    },
  );

  test(
    "does not blame the vote of a node that adopts no term from AppendEntries",
    rounds,
    async ({ sandbox }) => {
      const run = await judge(
        sandbox,
        "lab",
        BROKEN_RULES["term-from-append"],
        "--scenarios",
        "11",
        "--patience",
        "6",
      );
      expect(run.failure?.rules ?? [], said(run)).not.toContain("refuses-old-candidate");
    },
  );

  test.for([
    [
      "only new entries, without a position",
      ["appends-once"],
      "Skipped commits-own-term because AppendEntries has no prevLogIndex.",
    ],
    ["the whole log, without a position", ["keeps-matching"], "Confirmed appends-once"],
    ["a startIndex", undefined, "has no prevLogIndex, and the lab does not understand the field startIndex"],
    ["no prevLogTerm", undefined, "Confirmed counts-sent"],
    ["bare heartbeats on a route of their own", undefined, "Confirmed keeps-matching"],
  ] as const)(
    "judges the log of a program that sends %s",
    rounds,
    async ([name, rules, says], { sandbox }) => {
      const run = await judge(
        sandbox,
        "lab",
        [...NO_LOG_IN_VOTES, ...COURSE_APPENDS[name]],
        "--scenarios",
        "12",
      );
      expect(run.failure?.rules, said(run)).toEqual(rules);
      expect(said(run)).toContain(says);
    },
  );

  test("confirms refuses-old-candidate for a node that never reports its term", async ({ sandbox }) => {
    const run = await judge(sandbox, "none", [NO_TERM_IN_REPLIES], "--scenarios", "11");
    expect(said(run)).toContain("Confirmed refuses-old-candidate");
  });

  test("names the fields that RequestVote lacks", async ({ sandbox }) => {
    const run = await judge(sandbox, "lab", NO_LOG_IN_VOTES, "--scenarios", "9,12");
    expect(said(run).match(/^Skipped.*/gm)).toEqual([
      "Skipped compares-last-terms because RequestVote has no lastLogIndex and lastLogTerm.",
    ]);
  });

  test("waits for a leader that retries at once, but is slow to append a write", async ({ sandbox }) => {
    const handler = "def client_command(self, request):\n";
    const edits: Edit[] = [
      ["lock.wait(0.15)", "lock.wait(0.01)"],
      [handler, `${handler}        lock.wait_for(lambda: False, 0.7)\n`],
    ];
    const run = await judge(sandbox, "lab", edits, "--scenarios", "9,12");
    expect(said(run)).toContain("Confirmed compares-last-terms");
  });

  test.for(Object.entries(BREAKDOWNS))(
    "explains why it skips a node that %s",
    rounds,
    async ([, { edits, says }], { sandbox }) => {
      const run = await judge(sandbox, "lab", edits, "--scenarios", "11", "--patience", "4");
      expect(said(run)).toMatch(says);
    },
  );

  test("gives each broken rule a section, which begins with a fresh node", rounds, async ({ sandbox }) => {
    const edits = [...BROKEN_RULES["refuses-old-candidate"], ...BROKEN_RULES["saves-vote"]];
    const { markdown } = await judge(sandbox, "lab", edits, "--scenarios", "10,11");
    const [, old, saved] = markdown.split("\n### Broken rule: ");
    expect(old).toMatch(
      /^refuses-old-candidate\n.*Hint:\*\* Reject a RequestVote.*start a fresh node.*POST/s,
    );
    expect(old).not.toMatch(/restart/);
    expect(saved).toMatch(/^saves-vote\n.*start a fresh node.*POST.*kill -9, and restart.*POST/s);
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
      ...NO_LOG_IN_VOTES,
      [
        "def request_vote(self, request):\n",
        'def request_vote(self, request):\n        if request["phase"] == "pre":\n            return 200, {"term": self.term, "vote_granted": request["term"] > self.term}\n',
      ],
    ];
    const run = await judge(sandbox, "lab", [...PRE_VOTE, ...marked], "--scenarios", "11");
    expect(run.scenarios[0]!.sentences).toEqual(["Skipped because A sends two kinds of RequestVote."]);
  });

  test.for(Object.entries(DIALECTS))("passes a program with %s", rounds, async ([, dialect], { sandbox }) => {
    const { edits, status = "lab", skipped = [], scenarios = "9-12" }: Dialect = dialect;
    const run = await judge(sandbox, status, edits, "--scenarios", scenarios);
    expect(run.verdict, run.summary).toBe("passed");
    const left = run.scenarios.filter(({ result }) => result !== "held").map(({ number }) => number);
    expect(left, said(run)).toEqual(skipped.length === SOLO.length ? [11, 12] : []);
    expect(
      SOLO.filter(({ text }) => run.unchecked.includes(text)).map(({ name }) => name),
      said(run),
    ).toEqual(skipped);
  });

  test.for(["keeps-matching", "appends-once", "counts-sent"] as const)(
    "names %s in a program that sets nextIndex after its no-op",
    rounds,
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

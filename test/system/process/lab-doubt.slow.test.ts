import { readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { describe, expect } from "vitest";
import type { ClassResult } from "../../../cli/lab/class/class-result.ts";
import { DOUBTS, WITHHELD_PASS } from "../../../cli/lab/failures/load-doubt.ts";
import { skipsChecks } from "../../../cli/lab/report/verdict.ts";
import { BROKEN_RULES } from "../../cli/lab/students/broken-rules.ts";
import { IS_WINDOWS } from "../../support/machine.ts";
import { editedProgram, judge, rounds } from "../../support/process/lab-judge.ts";
import { labRun } from "../../support/process/lab-run.ts";
import { test } from "../../support/process/sandbox-test.ts";

/** The lab's doubt about a verdict. These tests hold under any load, and are strictest on a quiet machine. */

const LOG_RULES = ["keeps-matching", "counts-sent", "commits-own-term"] as const;
const LOG_BUGS = LOG_RULES.flatMap((rule) => BROKEN_RULES[rule]);

/** A node's start script that freezes the lab once, as a machine does that swaps. */
const freezesLab = (seconds: number): string =>
  `if mkdir "$0.frozen" 2>/dev/null; then sleep 1; kill -STOP $LAB; sleep ${seconds}; kill -CONT $LAB; fi`;

describe.skipIf(IS_WINDOWS)("the lab's doubt", { timeout: 180_000 }, () => {
  test.for([
    ["a program with three log bugs fails with all three named", LOG_BUGS, "failed", LOG_RULES],
    ["a correct program passes", [], "passed", undefined],
  ] as const)(
    "%s, or the lab has a reason to doubt",
    rounds,
    async ([, edits, verdict, rules], { sandbox }) => {
      const run = await judge(sandbox, "lab", edits, "--scenarios", "1,12");
      const [election, logRules] = run.scenarios;
      if (run.doubt === null)
        expect([run.verdict, run.failure?.rules], run.markdown).toEqual([verdict, rules]);
      else expect(election!.result !== "held" || skipsChecks(logRules!), run.markdown).toBe(true);
    },
  );

  test("a short stall is enough if a check is skipped", async ({ sandbox }) => {
    writeFileSync(join(sandbox.directory, "run.sh"), `${freezesLab(1.5)}; exit 1`);
    const template = "LAB=$PPID sh run.sh {id} {port} {peers}";
    const { code, doubt } = await labRun(sandbox, "--scenarios", "12", "--cmd", template);
    expect([code, doubt]).toEqual([3, expect.stringContaining("overloaded")]);
  });

  test("a pass that skipped checks during a stall exits with 3", async ({ sandbox }) => {
    writeFileSync(join(sandbox.directory, "node.py"), editedProgram("lab", []));
    const script = `case $1 in */solo-*) ${freezesLab(1.5)}; exit 1;; esac; shift; exec python3 "$@"`;
    writeFileSync(join(sandbox.directory, "run.sh"), script);
    const template = `cd {dir} && LAB=$PPID sh '${sandbox.directory}/run.sh' {dir} '${sandbox.directory}/node.py' --id {id} --port {port} --peers {peers}`;
    const running = sandbox.raftLite("lab", ["lab", "--json", "--scenarios", "1,12", "--cmd", template]);
    expect((await running.ended(170_000)).code).toBe(3);
    expect(JSON.parse(running.stdout)).toMatchObject({
      ok: false,
      verdict: "not judged",
      summary: `1 of 2 scenarios passed, 1 skipped.${WITHHELD_PASS}`,
    });
  });

  test.concurrent.for([
    // The freeze outlasts the wait for the first node of scenario 12, which is twice the patience.
    ["not judged", "1,12", LOG_BUGS, `case $PWD in */solo-*) ${freezesLab(17)};; esac`],
    ["failed", "1,2", BROKEN_RULES.commits, freezesLab(4)],
  ] as const)(
    "after a freeze, it is wherever the verdict %s is",
    async ([verdict, scenarios, edits, script], { sandbox }) => {
      const folder = sandbox.folder("class/anna");
      writeFileSync(join(folder, "node.py"), editedProgram("lab", edits));
      writeFileSync(join(folder, "run.sh"), `${script}\nexec python3 "$@"`);
      const template =
        "cd {dir} && LAB=$PPID sh {submission}/run.sh {submission}/node.py --id {id} --port {port} --peers {peers}";
      const words = ["--json", "--patience", "8", "--scenarios", scenarios, "--cmd", template];
      const running = sandbox.raftLite("lab", ["lab", "--each", "class", ...words]);
      expect((await running.ended(170_000)).code).toBe(0);
      const read = (path: string) => readFileSync(join(sandbox.directory, "lab-report", path), "utf8");
      const doubt = DOUBTS.overloaded;
      expect((JSON.parse(running.stdout) as ClassResult).submissions).toMatchObject([{ verdict, doubt }]);
      expect(JSON.parse(read("anna/result.json"))).toMatchObject({ verdict, doubt });
      expect(read("class.csv")).toMatch(new RegExp(`,doubt\r\nanna,${verdict},.*,${doubt}\r\n$`));
      for (const file of ["index.html", "anna/report.html", "anna/report.md"])
        expect(read(file)).toContain(doubt);
      expect(running.stderr).toMatch(new RegExp(`anna: ${verdict}.*${doubt}`));
    },
  );
});

import { existsSync, readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { describe, expect } from "vitest";
import { overviewHtml } from "../../../cli/lab/class/class-pages.ts";
import type { ClassRow } from "../../../cli/lab/class/class-result.ts";
import { totalsOf } from "../../../cli/lab/class/class-result.ts";
import { escapeHtml } from "../../../cli/lab/evidence/words.ts";
import { DOUBTS } from "../../../cli/lab/failures/load-doubt.ts";
import { checkRecordings } from "../../../cli/verify/check-recordings.ts";
import { labRun } from "../../support/process/lab-run.ts";
import { CHECKOUT, test } from "../../support/process/sandbox-test.ts";
import { CHROMIUM, openBrowser } from "../../support/process/web-browser.ts";
import { until } from "../../support/until.ts";

describe.concurrent("`raft-lite lab`", () => {
  test("the lab's report agrees with the nodes' flight recordings", async ({ sandbox }) => {
    const { code, leaders, scenarios, html, markdown } = await labRun(sandbox);
    expect(code).toBe(0);
    const { accepted, clusters } = await checkRecordings([join(sandbox.directory, "lab-report")]);
    expect(accepted).toBe(true);
    const told = [
      ...markdown.matchAll(/(\w) won the election in term (\d+)\..*It got (?:a vote|votes) from \w/g),
    ];
    expect(told).toHaveLength(5);
    expect(scenarios[0]!.sentences[0]).toContain("It received no heartbeat within its election timeout,");
    expect(markdown).not.toContain("Figure 2");
    expect(markdown).not.toContain("Bootstrapping a new cluster");
    const seen = [...leaders, ...told.map(([, node, term]) => ({ node, term: Number(term) }))];
    for (const { node, term } of seen) expect(clusters[0]!.leaders).toContainEqual({ node, term });
    for (const sentence of scenarios.flatMap(({ sentences }) => sentences))
      expect(html).toContain(escapeHtml(sentence));
    expect(markdown).toMatch(/^\| \[8\. .* \| Pre-vote stopped [ABC], so term \d+ had only one candidate/m);
    expect(scenarios[7]!.sentences.join()).not.toContain("one vote per term");
    expect(markdown).toMatch(/There was no leader for \d.*SET x=5.*SET y=10.*SET z=20/s);
    for (const { startLines, steps } of scenarios) {
      expect(startLines[0]).toMatch(/raft-lite(\.js)? node --id A .*--port \d+ --peers /);
      expect(steps.at(-1)).toMatchObject({
        line: expect.stringMatching(/^curl http:\S+\/status$/),
        output: expect.stringMatching(/^\{"node":"[ABC]","state":"\w+","term":\d+,.*"commitIndex":-?\d/),
      });
    }
    expect(markdown).toMatch(/\$ curl -X POST http:\S+\/command .* -d '\{"cmd":"SET x=5"\}'\n {2}HTTP 200/);
    expect(markdown).toMatch(/Resumes from .*\)\n/);
    expect(html).toMatch(/passed<\/h1>.*<svg [^>]*Leader failure.*?Candidate, term.*class="overview"/s);
    expect(html).not.toMatch(/\b(src=|href=(?!"#))/);
  });

  test.skipIf(CHROMIUM === null).for([
    ["passed", ""],
    ["failed", "--bug no-majority"],
  ])(
    "a lab report with the verdict %s is readable on a phone, and prints its folded evidence",
    async ([verdict, bug], { sandbox }) => {
      const program = `python3 '${join(CHECKOUT, "test/cli/lab/node.py")}' --id {id} --port {port} --peers {peers} --dir {dir} ${bug}`;
      const run = await labRun(sandbox, "--name", "W".repeat(80), "--scenarios", "2,7", "--cmd", program);
      expect(run.verdict).toBe(verdict);
      const page = await (await openBrowser(sandbox)).newPage({ viewport: { width: 360, height: 740 } });
      await page.setContent(run.html);
      expect(await page.evaluate("document.documentElement.scrollWidth")).toBe(360);
      const scales = `[...document.querySelectorAll("svg")].filter((one) => one.checkVisibility()).map((one) => one.getScreenCTM().a)`;
      expect(Math.min(...(await page.evaluate<number[]>(scales)))).toSatisfy(
        (scale: number) => scale > 0.9 && scale < 1.1,
      );
      const folded = `[...document.querySelectorAll("pre")].filter((one) => !one.checkVisibility()).length`;
      expect(await page.evaluate(folded)).toBeGreaterThan(0);
      await page.emulateMedia({ media: "print" });
      expect(await page.evaluate(folded)).toBe(0);
    },
  );

  test.skipIf(CHROMIUM === null)(
    "a class's overview fits a phone, with each verdict and doubt in view",
    async ({ sandbox }) => {
      const row: ClassRow = {
        submission: "W".repeat(80),
        verdict: "failed",
        doubt: DOUBTS.skipped,
        faults: 2,
        codes: ["breaks-rule", "leader-is-complete"],
        rules: ["refuses-old-candidate"],
        summary: "x".repeat(200),
        report: "a/report.html",
      };
      const run = {
        complete: true,
        program: "/x".repeat(99),
        flags: [],
        date: "",
        notes: [],
        submissions: [row],
      };
      const page = await (await openBrowser(sandbox)).newPage({ viewport: { width: 360, height: 740 } });
      await page.setContent(overviewHtml({ ...run, ...totalsOf([row]) }));
      expect(await page.evaluate("document.documentElement.scrollWidth")).toBe(360);
      for (const text of ["failed, in doubt", DOUBTS.skipped])
        expect(await page.getByText(text).isVisible()).toBe(true);
    },
  );

  test.for([
    [
      "echo 'Error: <img> in {id}'; exit 3",
      /^node ([ABC]) exited at .* \(exit code 3\): Error: <img> in \1$/,
    ],
    ["sleep 100", /^node [ABC] did not respond to GET http/],
  ] as const)(
    "the lab gives no verdict for the command %s, and names the failing node",
    async ([template, evidence], { sandbox }) => {
      const { code, failure, notes, summary, html } = await labRun(
        sandbox,
        "--patience",
        "2",
        "--cmd",
        template,
      );
      expect({ code, failure }).toEqual({ code: 3, failure: undefined });
      expect(summary.replace(/^Cannot judge the program because .*?: /, "")).toMatch(evidence);
      expect(notes[0]).toContain("no {port}");
      expect(html).not.toContain("<img>");
      expect(html).toMatch(/not judged<\/h1>.*never saw it run Raft: node.*class="overview"/s);
    },
  );

  test.for(["SIGINT", "SIGKILL"] as const)(
    "the lab leaves no process running after %s",
    async (signal, { sandbox }) => {
      const running = sandbox.raftLite("lab", ["lab", "--cmd", "sleep 100 & echo $! > {id}.pid; wait"], {
        env: { ...process.env, TMPDIR: sandbox.directory },
      });
      const pid = await until(
        "C runs",
        () => readFileSync(join(sandbox.directory, "C.pid"), "utf8").trim() || null,
      );
      running.signal(signal);
      await running.ended();
      await until("its child has ended", () => !existsSync(`/proc/${pid}/cwd`));
      expect(existsSync(join(sandbox.directory, "lab-report/report.md"))).toBe(false);
    },
  );

  test.for([
    [["--edge", "--cmd", "x"], 2, "cannot be used with"],
    [["--cmd", " "], 2, "--cmd is empty"],
    [["--command-route", "C:/Program Files/Git/submit"], 2, "is not a valid path"],
    [["--scenarios", "11,12"], 2, "add --cmd"],
    [["--scenarios", "1,votes"], 2, 'unknown scenario "votes"'],
    [["--out", "file"], 1, "cannot write the report to file"],
  ] as const)("the lab rejects the arguments %j", async ([words, code, said], { sandbox }) => {
    writeFileSync(join(sandbox.directory, "file"), "");
    const running = sandbox.raftLite("lab", ["lab", ...words]);
    expect(await running.ended()).toMatchObject({ code });
    expect(running.stderr).toContain(said);
  });
});

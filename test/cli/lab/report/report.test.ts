import { expect, test } from "vitest";
import type { LabResult, ScenarioResult } from "../../../../cli/lab/cluster/result.ts";
import { OWN_PROGRAMS } from "../../../../cli/lab/cluster/result.ts";
import { RULES } from "../../../../cli/lab/evidence/rules.ts";
import { reportBlocks } from "../../../../cli/lab/report/blocks.ts";
import { toHtml, toMarkdown } from "../../../../cli/lab/report/formats.ts";
import { logsPicture, roundTicks, timelinePicture } from "../../../../cli/lab/report/pictures.ts";
import { closingLines } from "../../../../cli/lab/report/terminal.ts";

const held: ScenarioResult = {
  number: 1,
  name: "election",
  title: "Normal election",
  question: "",
  result: "held",
  sentences: [],
  failure: null,
  fromMs: 0,
  toMs: 900,
  nodes: [],
  startLines: [],
  steps: [],
  lines: [{ id: "A", atMs: 0, text: "``` Became Leader" }],
};
const failure = {
  code: "one-leader",
  evidence: "two leaders",
  cause: "B voted twice.",
  exchanges: [{ atMs: 500, from: "C", to: "B", request: "POST /vote {}", reply: "HTTP 200 true" }],
  ...RULES["one-leader"],
} as const;
const failed: LabResult = {
  ok: false,
  verdict: "failed",
  doubt: null,
  name: "Zoë <3",
  lastLines: [],
  program: "x",
  date: "",
  summary: "",
  notes: [],
  unchecked: [],
  leaders: [],
  timeline: [],
  scenarios: [held, { ...held, number: 2, title: "Two candidates", result: "failed", failure }],
};
const blocks = reportBlocks(failed);

test("a passed run prints one line about its unchecked rules, and its report ends with them", () => {
  const unchecked = ["First rule.", "Second rule."];
  const passed: LabResult = {
    ...failed,
    ok: true,
    verdict: "passed",
    summary: "Held.",
    unchecked,
    scenarios: [held],
  };
  expect(closingLines(passed)).toEqual(["This run checked 48 of the 50 rules in Figure 2.", "Held."]);
  expect(toMarkdown(reportBlocks(passed))).toMatch(
    /## Unchecked rules\n\n.*\n\n- First rule.\n- Second rule.\n$/,
  );
  expect(toHtml(reportBlocks(passed))).toMatch(/<li>Second rule.<\/li><\/ul>\n<\/html>\n$/);
  expect(closingLines({ ...failed, unchecked }).join()).not.toMatch(/checked/);
});

test.for(["passed", "failed", "not judged"] as const)("a doubt stands beside the verdict %s", (verdict) => {
  const lab: LabResult = { ...failed, verdict, doubt: "Too busy.", summary: "Summary." };
  expect(closingLines(lab).slice(-2)).toEqual(["Summary.", "In doubt: Too busy."]);
  expect(toHtml(reportBlocks(lab))).toContain(`${verdict}</h1>\n<p><b>In doubt: </b>Too busy.</p>`);
  expect(toMarkdown(reportBlocks(lab))).toContain(`${verdict}\n\n**In doubt:** Too busy.\n`);
  expect(closingLines(failed).join() + toHtml(blocks) + toMarkdown(blocks)).not.toContain("doubt");
});

test.each(Object.values(OWN_PROGRAMS))("a run of %s does not mention unchecked rules", (program) => {
  const own: LabResult = { ...failed, verdict: "passed", program, unchecked: ["A rule."], scenarios: [held] };
  expect(closingLines(own).join() + toMarkdown(reportBlocks(own))).not.toMatch(/checked|A rule/);
});

test('the table of scenarios has a "Why" column only if a scenario has a reason', () => {
  const passed = reportBlocks({ ...failed, scenarios: [held] });
  expect(toHtml(passed)).toMatch(/<th>Result<\/th><\/tr>\n.*passed<\/td><\/tr>/);
  expect(toMarkdown(passed)).toMatch(/\| Scenario \| Result \|\n\| --- \| --- \|\n.*passed \|\n/);
  expect(toHtml(blocks)).toContain("<th>Why</th>");
  expect(toMarkdown(blocks)).toContain("| Scenario | Result | Why |\n");
});

test("the table of scenarios shows the caveat of a passed scenario", () => {
  const passed = reportBlocks({ ...failed, scenarios: [{ ...held, caveat: 'Skipped "x".' }] });
  expect(toHtml(passed)).toContain("passed</td><td>Skipped &quot;x&quot;.</td>");
  const partial = reportBlocks({
    ...failed,
    scenarios: [{ ...held, name: "log-rules", caveat: "Skipped." }],
  });
  expect([passed, partial].map((one) => /<tr class="(\w+)"/.exec(toHtml(one))![1])).toEqual([
    "held",
    "partial",
  ]);
});

test.each([
  ["the first response while the nodes are starting", 0, 3000],
  ["the scenario's start if a node is running", 3200, 3200],
  ["the first response of a fresh cluster", 4100, 4500],
])("a scenario's timeline begins at %s", (_, fromMs, beginsMs) => {
  const phase = { id: "A", term: 1, isCutOff: false };
  const timeline = [
    { ...phase, atMs: 3000, state: "Follower" },
    { ...phase, atMs: 3500, state: "Leader" },
    { ...phase, atMs: 4000, state: "Down" },
    { ...phase, atMs: 4500, state: "Follower" },
  ] as const;
  const nodes = [{ id: "A", state: "Follower", term: 1, commitIndex: null, log: null }] as const;
  expect(
    reportBlocks({ ...failed, timeline, scenarios: [{ ...held, nodes, fromMs, toMs: 5000 }] }),
  ).toContainEqual(expect.objectContaining({ svg: timelinePicture(timeline, beginsMs, 5000, ["A"]) }));
});

test("the lab report starts with the submission's name and the first failure", () => {
  const [opening] = toHtml(blocks).split('<table class="overview">');
  expect(opening).toMatch(
    /<title>.*Zoë &lt;3.*<\/h1>.*Zoë &lt;3.*two leaders.*B voted twice.*votedFor.*C → B: POST \/vote/s,
  );
});

test("node logs in the report are folded, and cannot break out of their code block", () => {
  expect(toHtml(blocks)).toMatch(
    /<details open><summary>Last relevant.*<details><summary>Lab actions and node output/s,
  );
  expect(toMarkdown(blocks)).toMatch(/\n````\n.*``` Became Leader\n````\n/);
});

test("in the table of scenarios, a failure stands out and links to its evidence", () => {
  const html = toHtml(blocks);
  const [, anchor] = /<tr class="failed"><td><a href="#([\w-]+)">.*one-leader: B voted twice/.exec(html)!;
  expect(html.split(`id="${anchor}"`)[1]).toContain("two leaders");
  expect(toMarkdown(blocks)).toMatch(
    /\| \[2\. Two candidates\]\(#2-two-candidates-failed\) \| \*\*✗ failed\*\*.*\n## 2\. Two candidates: failed\n/s,
  );
});

test.each([
  [0, 900, [0, 100, 200, 300, 400, 500, 600, 700, 800]],
  [3127, 15_480, [4000, 6000, 8000, 10_000, 12_000, 14_000]],
  [7, 7, [7]],
])("a time axis from %i to %i ms has its ticks at round numbers", (fromMs, toMs, ticks) => {
  expect(roundTicks(fromMs, toMs)).toEqual(ticks);
});

test("the report's diagrams show term numbers, even in a narrow box", () => {
  const phase = { id: "A", state: "Candidate", isCutOff: false } as const;
  const timeline = [
    { ...phase, atMs: 0, term: 7 },
    { ...phase, atMs: 150, term: 8 },
  ];
  expect(timelinePicture(timeline, 0, 10_000)).toMatch(/>7<\/text>.*>Candidate, term 8<\/text>/);
  const log = [{ index: 0, term: 3, cmd: "SET x=5", isCommitted: true }];
  expect(logsPicture([{ id: "A", state: "Leader", term: 3, commitIndex: 0, log }])).toContain(
    ">3 · x=5</text>",
  );
});

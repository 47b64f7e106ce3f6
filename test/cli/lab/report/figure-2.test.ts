import { readFileSync } from "node:fs";
import { expect, test } from "vitest";
import { SCENARIO_NAMES } from "../../../../cli/lab/evidence/scenario-list.ts";
import type { PaperRule } from "../../../../cli/lab/report/figure-2.ts";
import { FIGURE_2 } from "../../../../cli/lab/report/figure-2.ts";
import { uncheckedRules } from "../../../../cli/lab/report/verdict.ts";

const RULES = Object.values<PaperRule>(FIGURE_2);
const ALL_HELD = SCENARIO_NAMES.map((name) => ({ name, result: "held" as const }));
const ALL_EVIDENCE = new Set(RULES.flatMap(({ needs }) => needs ?? []));
const NEVER_CHECKED = uncheckedRules(ALL_HELD, ALL_EVIDENCE);

test("a run with all evidence checks every rule that has a scenario, and no other", () => {
  expect(NEVER_CHECKED).toEqual(RULES.flatMap(({ text, scenario }) => (scenario ? [] : text)));
});

test("the guide counts the rules that the lab can check, and its examples are never checked", () => {
  const guide = readFileSync(new URL("../../../../docs/start/test-your-raft.md", import.meta.url), "utf8");
  const section = guide.split(/^#+ /m).find((text) => text.startsWith("What passing does not prove"))!;
  expect(section).toContain(
    `${RULES.length} rules and can check up to ${RULES.length - NEVER_CHECKED.length} of`,
  );
  const examples = section.match(/(?<=^- ).*/gm)!;
  expect(examples.filter((text) => !NEVER_CHECKED.includes(text))).toEqual([]);
});

test("the rules of a skipped or unselected scenario are reported as unchecked", () => {
  const scenarios = [...ALL_HELD.toSpliced(8, 2), { name: "old-log", result: "left out" } as const];
  expect(uncheckedRules(scenarios, ALL_EVIDENCE).filter((text) => !NEVER_CHECKED.includes(text))).toEqual(
    (["saves-term", "saves-log", "compares-lengths"] as const).map((name) => FIGURE_2[name].text),
  );
});

test("a Raft rule is reported as unchecked if its scenario passed but the lab could not observe the rule being followed", () => {
  const unchecked = uncheckedRules(ALL_HELD, new Set(["log"]));
  expect(unchecked).toContain(FIGURE_2["checks-prev-term"].text);
  expect(unchecked).not.toContain(FIGURE_2.appends.text);
});

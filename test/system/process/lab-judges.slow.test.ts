import { join } from "node:path";
import { describe, expect } from "vitest";
import { labRun } from "../../support/process/lab-run.ts";
import { CHECKOUT, NODE, test } from "../../support/process/sandbox-test.ts";

const PROGRAMS = {
  Python: `python3 '${join(CHECKOUT, "test/cli/lab/node.py")}' --id {id} --port {port} --peers {peers} --dir {dir}`,
  JavaScript: `'${NODE}' '${join(CHECKOUT, "test/cli/lab/node.js")}' --id {id} --port {port} --peers {addresses} --dir {dir}`,
};
/** `shared` and `before` are named only if the second write reaches the current follower before the lagging one. */
const UNKNOWN_FIELDS: Record<string, string> = {
  Python: "fields first, before",
  JavaScript: "(field|fields shared, before,) committed",
};

const BUGS = [
  ["double-vote", "one-leader", /^two leaders in term \d+: [ABC] at [\d.]+ s, [ABC] at [\d.]+ s$/],
  ["no-majority", "majority-commits", /was isolated and was the only node with SET lost=1/],
  ["forgets", "survives-restart", /came back up at .* without SET x=5, .* Its log is \[\]/],
  ["no-catch-up", "catches-up", /^[ABC] did not catch up/],
  ["hangs", "answers", /^node [ABC] is unresponsive/],
] as const;

const rounds = { repeats: Number(process.env.LAB_ROUNDS ?? 1) - 1 };

describe.concurrent.for(Object.entries(PROGRAMS))(
  "the lab checks a program in %s",
  { timeout: 180_000 },
  ([language, program]) => {
    test("the lab passes a correct program", rounds, async ({ sandbox }) => {
      const { code, summary, notes, scenarios } = await labRun(sandbox, "--cmd", program);
      expect(scenarios[11]!.sentences).toEqual([
        expect.stringMatching(
          `^Skipped because AppendEntries has no prevLogIndex, and the lab does not understand the ${UNKNOWN_FIELDS[language]} of AppendEntries.$`,
        ),
      ]);
      expect({ code, summary, notes }).toEqual({
        code: 0,
        summary: "11 of 12 scenarios passed, 1 skipped.",
        notes: [],
      });
    });

    test.for(BUGS)(
      "the lab fails a program with the bug %s",
      rounds,
      async ([bug, rule, evidence], { sandbox }) => {
        const { code, failure, html, markdown } = await labRun(sandbox, "--cmd", `${program} --bug ${bug}`);
        expect(failure).toMatchObject({ code: rule, evidence: expect.stringMatching(evidence) });
        expect(code).toBe(1);
        for (const report of [html, markdown]) expect(report).toContain(failure!.section);
      },
    );
  },
);

describe.concurrent("the lab", () => {
  test("the lab detects votes for a candidate with a stale log", rounds, async ({ sandbox }) => {
    const { failure } = await labRun(sandbox, "--cmd", `${PROGRAMS.JavaScript} --bug any-log`);
    expect(failure?.evidence).toMatch(/^committed entry lost/);
  });

  test.for(["", "--without /client"])(
    "the lab fails a program that does not persist currentTerm under the rule `survives-restart` %s",
    async (words, { sandbox }) => {
      const { failure } = await labRun(
        sandbox,
        "--cmd",
        `${PROGRAMS.JavaScript} --bug forgets-term ${words}`,
      );
      expect(failure).toMatchObject({
        code: "survives-restart",
        hint: expect.stringContaining("Save currentTerm"),
      });
    },
  );

  test("the lab passes a program that persists its state and has no /status", async ({ sandbox }) => {
    const { code, summary } = await labRun(sandbox, "--cmd", `${PROGRAMS.JavaScript} --without /status`);
    expect({ code, summary }).toEqual({ code: 0, summary: "11 of 12 scenarios passed, 1 skipped." });
  });

  test("the lab runs only the election scenarios for a program without replication, and does not pass it", async ({
    sandbox,
  }) => {
    const program = `${PROGRAMS.JavaScript} --without /client,commit_index,log`;
    const { code, scenarios, markdown } = await labRun(sandbox, "--in-memory", "--cmd", program);
    expect(code).toBe(3);
    const left = scenarios.filter(({ result }) => result === "left out").map(({ title }) => title);
    expect(left).toEqual([
      "Replication",
      "Reads",
      "A candidate with an old log",
      "Restart of all nodes",
      "The rules of the log",
    ]);
    expect(markdown).toMatch(/no "log".*no "commitIndex".*could not write/s);
  });
});

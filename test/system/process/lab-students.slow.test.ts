import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { describe, expect } from "vitest";
import type { Student } from "../../cli/lab/students/programs.ts";
import {
  FAULTS,
  FURTHER_STUDENTS,
  HABITS,
  STUDENTS,
  sourceOf,
  templateOf,
} from "../../cli/lab/students/programs.ts";
import { labRun } from "../../support/process/lab-run.ts";
import type { Sandbox } from "../../support/process/sandbox.ts";
import { test } from "../../support/process/sandbox-test.ts";

/** Runs the documented `lab` command on programs written in the styles of real students. LAB_ROUNDS=10 repeats each test. */

const rounds = { repeats: Number(process.env.LAB_ROUNDS ?? 1) - 1 };
const [PLAIN, WITHOUT_STATUS] = [STUDENTS[6]!, STUDENTS[5]!];

/** The tests of which scenario gets the blame for a bug leave out those that check single rules. */
const ON_CLUSTERS = ["--scenarios", "1-10"];

function judge(sandbox: Sandbox, student: Student, source: string, ...words: string[]) {
  writeFileSync(join(sandbox.directory, "node.py"), source);
  return labRun(sandbox, "--cmd", templateOf(student), ...words);
}

describe.concurrent.for(STUDENTS)("$server, peers as $peers, $route, status $status", (student) => {
  test(
    "a correct student program passes ten scenarios within a minute, and the last two within another",
    rounds,
    async ({ sandbox }) => {
      const { code, summary, notes, scenarios } = await judge(
        sandbox,
        student,
        sourceOf(student, false),
        "--in-memory",
      );
      expect({ code, summary }).toEqual({ code: 0, summary: "11 of 12 scenarios passed, 1 skipped." });
      expect(scenarios[9]!.toMs).toBeLessThan(60_000);
      expect(scenarios.at(-1)!.toMs - scenarios[9]!.toMs).toBeLessThan(60_000);
      expect(scenarios[1]!.sentences.join()).toContain(`POST ${student.route}`);
      const form = /passed the peers as "(.*?),/.exec(notes.join())?.[1];
      expect(form).toBe(student.peers === "urls" ? undefined : student.peers.replace("id", "B"));
    },
  );
});

test.concurrent.for([...STUDENTS, ...FURTHER_STUDENTS])(
  "a student program with the bug $fault (status format $status) fails the scenarios that test for that bug",
  rounds,
  async (student, { sandbox }) => {
    const { code, failure, scenarios } = await judge(
      sandbox,
      student,
      sourceOf(student, true),
      "--in-memory",
      ...ON_CLUSTERS,
    );
    const { rule, told, fails } = FAULTS[student.fault];
    expect(`${failure?.code}: ${failure?.evidence} ${failure?.cause} ${failure?.hint}`).toMatch(
      new RegExp(`^${rule}: .*(${told.source})`),
    );
    expect(code).toBe(1);
    expect(scenarios.map(({ result }) => result)).not.toContain("not run");
    const failed = scenarios.flatMap(({ number, failure }) => (failure ? { number, ...failure } : []));
    const isStray = ({ number, code }: (typeof failed)[0]) => code !== rule || !fails.includes(number);
    expect(failed.filter(isStray)).toEqual([]);
    for (const { exchanges } of failed) expect(exchanges.at(-1)?.request).toMatch(/^(GET|POST) \//);
  },
);

describe.concurrent("the lab", () => {
  test.for([
    "refuses a command without spaces",
    "splits a command at its spaces when it applies it",
  ] as const)("the lab passes a program that %s", async (habit, { sandbox }) => {
    const source = sourceOf(PLAIN, false, HABITS[habit]);
    const { code, markdown } = await judge(sandbox, PLAIN, source, "--scenarios", "1-3");
    expect(code).toBe(0);
    expect(markdown).toContain('"cmd":"SET y = 10"');
  });

  test("the lab waits for a slow node's RequestVote, and skips the scenario if none arrives", async ({
    sandbox,
  }) => {
    const slow = HABITS["gives node A a long timeout"];
    const source = sourceOf(PLAIN, false, [...slow, ...FAULTS["votes ignore the log"].edits]);
    expect((await judge(sandbox, PLAIN, source, "--scenarios", "old-log")).failure?.code).toBe(
      "leader-is-complete",
    );
    const endless = source.replace("+ 8 *", "+ 600 *");
    const hasty = await judge(sandbox, PLAIN, endless, "--scenarios", "two-candidates", "--patience", "2");
    expect([hasty.code, hasty.scenarios[0]!.result]).toEqual([3, "left out"]);
  });

  test.for([PLAIN, WITHOUT_STATUS])(
    "a program with no persistence or up-to-date log check still passes lab scenarios 1-8 (status format $status)",
    async (student, { sandbox }) => {
      const source = sourceOf(student, false, FAULTS["votes ignore the log"].edits);
      const { code, scenarios } = await judge(sandbox, student, source, "--in-memory", "--scenarios", "1-8");
      expect([code, scenarios.length]).toEqual([0, 8]);
    },
  );

  test("the lab reports a follower that commits a stale entry as a safety failure, not a timing failure", async ({
    sandbox,
  }) => {
    const source = sourceOf(PLAIN, false, [...FAULTS["heartbeats carry nothing that was missed"].edits]);
    const { failure } = await judge(sandbox, PLAIN, source, "--scenarios", "partitioned-leader");
    expect(failure).toMatchObject({
      code: "keeps-committed",
      cause: expect.stringContaining("none contained"),
    });
  });

  test("the lab gives no verdict for a program with a missing library, and shows its last output", async ({
    sandbox,
  }) => {
    const source = sourceOf(PLAIN, false, [["import random\n", "import random, no_such_library\n"]]);
    const { code, failure, lastLines, html } = await judge(sandbox, PLAIN, source);
    expect([code, failure]).toEqual([3, undefined]);
    expect(lastLines.at(-1)?.text).toMatch(/^ModuleNotFoundError/);
    expect(html).toMatch(/Last lines of program output.*import random, no_such_library.*class="overview"/s);
  });

  test("the lab gives no verdict for a program that understands none of the lab's commands", async ({
    sandbox,
  }) => {
    const edit = ["        index, term =", '        request["operation"]\n        index, term ='] as const;
    const source = sourceOf({ ...PLAIN, server: "Flask" }, false, [edit]);
    const { code, notes } = await judge(sandbox, PLAIN, source, "--scenarios", "1,2", "--patience", "3");
    expect([code, notes.join()]).toEqual([
      3,
      expect.stringMatching(/could not write: it had to guess the request.*HTTP 500.*printed: KeyError/),
    ]);
  });

  test("the lab gives no verdict for a program whose status shows only log lengths", async ({ sandbox }) => {
    const student = { ...PLAIN, status: "log_length" } as const;
    const source = sourceOf(student, false, [['request["cmd"]', 'request["cmd"].encode().hex()']]);
    const { code, summary } = await judge(sandbox, student, source, "--scenarios", "1,2");
    expect([code, summary]).toEqual([3, expect.stringContaining("only the log lengths")]);
  });

  test("the lab detects the bug of checking a candidate's log only when the last log terms are equal", async ({
    sandbox,
  }) => {
    const source = sourceOf(PLAIN, false, [
      [
        '(request["last_log_term"], request["last_log_index"]) >= own',
        '(request["last_log_term"] != own[0] or request["last_log_index"] >= own[1])',
      ],
    ]);
    const { failure } = await judge(sandbox, PLAIN, source, "--scenarios", "old-log");
    expect(failure?.code).toBe("leader-is-complete");
  });

  test("the lab reports both bugs of a program that has two", async ({ sandbox }) => {
    const source = sourceOf(PLAIN, false, [
      ...FAULTS["never sends old entries again"].edits,
      ...FAULTS["answers OK without a majority"].edits,
    ]);
    const { scenarios } = await judge(sandbox, PLAIN, source, "--in-memory", ...ON_CLUSTERS);
    const failed = scenarios.flatMap(({ title, failure }) => (failure ? `${title}: ${failure.code}` : []));
    expect(failed).toEqual(
      expect.arrayContaining(["Follower failure: catches-up", "Partitioned leader: majority-commits"]),
    );
    expect(failed.filter((one) => !/catches-up|majority-commits/.test(one))).toEqual([]);
  });

  test("the lab passes a program whose leader blocks all other requests while it waits for a majority", async ({
    sandbox,
  }) => {
    const source = sourceOf(PLAIN, false, [
      ["self.commit_index >= index, 2)", "self.commit_index >= index or self.term != term)"],
      [
        '            self.term, self.voted_for, self.state = term, None, "Follower"\n',
        '            self.term, self.voted_for, self.state = term, None, "Follower"\n            lock.notify_all()\n',
      ],
    ]);
    const singleThreaded = source.replaceAll("ThreadingHTTPServer", "HTTPServer");
    expect((await judge(sandbox, PLAIN, singleThreaded, "--in-memory")).summary).toBe(
      "11 of 12 scenarios passed, 1 skipped.",
    );
  });

  test.for(["log_length", "none"] as const)(
    "the lab detects a log that is persisted only when the term changes (status format %s)",
    async (status, { sandbox }) => {
      const saves = `        self.voted_for = None
        with open(args.id, "w") as file:
            json.dump([term, self.log], file)
`;
      const loads = `        if os.path.exists(args.id):
            self.term, self.log = json.load(open(args.id))
`;
      const student = { ...PLAIN, status };
      const source = sourceOf(student, false, [
        ["        self.state, self.commit_index =", `${loads}        self.state, self.commit_index =`],
        [
          '            if self.state == "Leader":\n',
          `${saves.replace(/^ /gm, "     ")}            if self.state == "Leader":\n`,
        ],
        [
          '                print(f"[Node {args.id}] Became',
          `                json.dump([self.term, self.log], open(args.id, "w"))\n                print(f"[Node {args.id}] Became`,
        ],
      ]);
      const { scenarios } = await judge(sandbox, student, source, ...ON_CLUSTERS);
      expect(scenarios.at(-1)!.failure).toMatchObject({
        code: "survives-restart",
        evidence: expect.stringMatching(/with \d+ entries, but previously had \d+/),
      });
    },
  );

  test("the lab gives no verdict for a program with an unknown command route until --command-route is given", async ({
    sandbox,
  }) => {
    const student = { ...PLAIN, route: "/do/it" };
    const source = sourceOf(student, false);
    const unnamed = await judge(sandbox, student, source, "--in-memory");
    expect(unnamed).toMatchObject({ code: 3, ok: false, verdict: "not judged", failure: undefined });
    expect(unnamed.notes.join()).toContain("--command-route");
    expect(unnamed.markdown).not.toMatch(/SET |caught up|committed/);
    expect((await judge(sandbox, student, source, "--in-memory", "--command-route", "do/it")).code).toBe(0);
  });

  test("the lab gives no verdict if it cannot find the program's peer list format", async ({ sandbox }) => {
    const source = sourceOf(PLAIN, false, [["    return peer\n", '    return "none"\n']]);
    const { code, notes, markdown } = await judge(sandbox, PLAIN, source, "--in-memory", "--patience", "3");
    expect(code).toBe(3);
    expect(notes.join()).toContain("No node contacted a peer with any peer list format");
    expect(markdown).toContain("no RPC reached a peer");
  });

  test("the lab quotes the error that kept a program from contacting its peers", async ({ sandbox }) => {
    const source = sourceOf(PLAIN, false, [
      ["threading.excepthook = on_exception", ""],
      ["for peer in PEERS:", "for peer in OTHERS:"],
    ]);
    const { summary } = await judge(sandbox, PLAIN, source, "--scenarios", "1", "--patience", "3");
    expect(summary).toContain("printed: NameError: name 'OTHERS' is not defined");
  });

  test("the lab fails a program that never starts an election", async ({ sandbox }) => {
    const source = sourceOf(PLAIN, false, [["in_thread(node.run_timer)", ""]]);
    const { code, failure } = await judge(sandbox, PLAIN, source, "--in-memory", "--patience", "2");
    expect([code, failure?.code, failure?.hint]).toEqual([
      1,
      "elects-leader",
      expect.stringContaining("timer"),
    ]);
  });

  test("the lab detects from RPCs alone that a program persists nothing", async ({ sandbox }) => {
    const { scenarios } = await judge(
      sandbox,
      WITHOUT_STATUS,
      sourceOf(WITHOUT_STATUS, false),
      ...ON_CLUSTERS,
    );
    expect(scenarios.flatMap(({ failure }) => failure?.code ?? [])).toEqual(["survives-restart"]);
  });
});

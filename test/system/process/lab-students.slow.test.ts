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

/** Programs in the dialects of a real class, judged by the line in the docs. LAB_ROUNDS=10 repeats each. */

const rounds = { repeats: Number(process.env.LAB_ROUNDS ?? 1) - 1 };
const [PLAIN, WITHOUT_STATUS] = [STUDENTS[6]!, STUDENTS[5]!];

function judge(sandbox: Sandbox, student: Student, source: string, ...words: string[]) {
  writeFileSync(join(sandbox.directory, "node.py"), source);
  return labRun(sandbox, "--cmd", templateOf(student), ...words);
}

describe.concurrent.for(STUDENTS)("$server, peers as $peers, $route, status $status", (student) => {
  test("passes within a minute if it is correct", rounds, async ({ sandbox }) => {
    const { code, summary, notes, scenarios } = await judge(
      sandbox,
      student,
      sourceOf(student, false),
      "--in-memory",
    );
    expect({ code, summary }).toEqual({ code: 0, summary: "9 of 10 scenarios held, 1 left out." });
    expect(scenarios.at(-1)!.toMs).toBeLessThan(60_000);
    expect(scenarios[1]!.sentences.join()).toContain(`POST ${student.route}`);
    const form = /gave the peers as "(.*?),/.exec(notes.join())?.[1];
    expect(form).toBe(student.peers === "urls" ? undefined : student.peers.replace("id", "B"));
  });
});

test.concurrent.for([...STUDENTS, ...FURTHER_STUDENTS])(
  "a program that $fault, with the status $status, fails the scenarios about that",
  rounds,
  async (student, { sandbox }) => {
    const { code, failure, scenarios } = await judge(
      sandbox,
      student,
      sourceOf(student, true),
      "--in-memory",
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
  ] as const)("passes a program that %s", async (habit, { sandbox }) => {
    const source = sourceOf(PLAIN, false, HABITS[habit]);
    const { code, markdown } = await judge(sandbox, PLAIN, source, "--scenarios", "1-3");
    expect(code).toBe(0);
    expect(markdown).toContain('"cmd":"SET y = 10"');
  });

  test("waits for the request of a slow node, and does not hold without it", async ({ sandbox }) => {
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
    "fits a course without a disk and without logs in votes, with the status $status",
    async (student, { sandbox }) => {
      const source = sourceOf(student, false, FAULTS["votes ignore the log"].edits);
      const { code, scenarios } = await judge(sandbox, student, source, "--in-memory", "--scenarios", "1-8");
      expect([code, scenarios.length]).toEqual([0, 8]);
    },
  );

  test("gives a follower that commits a stale entry the code of safety, not of timing", async ({
    sandbox,
  }) => {
    const source = sourceOf(PLAIN, false, [...FAULTS["heartbeats carry nothing that was missed"].edits]);
    const { failure } = await judge(sandbox, PLAIN, source, "--scenarios", "partitioned-leader");
    expect(failure).toMatchObject({
      code: "keeps-committed",
      cause: expect.stringContaining("none carried"),
    });
  });

  test("does not judge a program that lacks a library, and shows its last lines", async ({ sandbox }) => {
    const source = sourceOf(PLAIN, false, [["import random\n", "import random, no_such_library\n"]]);
    const { code, failure, lastLines, html } = await judge(sandbox, PLAIN, source);
    expect([code, failure]).toEqual([3, undefined]);
    expect(lastLines.at(-1)?.text).toMatch(/^ModuleNotFoundError/);
    expect(html).toMatch(/last lines.*import random, no_such_library.*class="overview"/s);
  });

  test("does not judge a program that understands none of its commands", async ({ sandbox }) => {
    const edit = ["        index, term =", '        request["operation"]\n        index, term ='] as const;
    const source = sourceOf({ ...PLAIN, server: "Flask" }, false, [edit]);
    const { code, notes } = await judge(sandbox, PLAIN, source, "--scenarios", "1,2", "--patience", "3");
    expect([code, notes.join()]).toEqual([
      3,
      expect.stringMatching(/could make no write: it only guessed.*HTTP 500.*printed: KeyError/),
    ]);
  });

  test("does not judge a program that shows only the lengths of its logs", async ({ sandbox }) => {
    const student = { ...PLAIN, status: "log_length" } as const;
    const source = sourceOf(student, false, [['request["cmd"]', 'request["cmd"].encode().hex()']]);
    const { code, summary } = await judge(sandbox, student, source, "--scenarios", "1,2");
    expect([code, summary]).toEqual([3, expect.stringContaining("only the lengths of the logs")]);
  });

  test("finds a voter that refuses a shorter log only if the last terms are equal", async ({ sandbox }) => {
    const source = sourceOf(PLAIN, false, [
      [
        '(request["last_log_term"], request["last_log_index"]) >= own',
        '(request["last_log_term"] != own[0] or request["last_log_index"] >= own[1])',
      ],
    ]);
    const { failure } = await judge(sandbox, PLAIN, source, "--scenarios", "old-log");
    expect(failure?.code).toBe("leader-is-complete");
  });

  test("names both faults of a program", async ({ sandbox }) => {
    const source = sourceOf(PLAIN, false, [
      ...FAULTS["never sends old entries again"].edits,
      ...FAULTS["answers OK without a majority"].edits,
    ]);
    const { scenarios } = await judge(sandbox, PLAIN, source, "--in-memory");
    const failed = scenarios.flatMap(({ title, failure }) => (failure ? `${title}: ${failure.code}` : []));
    expect(failed).toEqual(
      expect.arrayContaining(["Follower failure: catches-up", "Partitioned leader: majority-commits"]),
    );
    expect(failed.filter((one) => !/catches-up|majority-commits/.test(one))).toEqual([]);
  });

  test("passes a leader that answers nothing while it waits for a majority", async ({ sandbox }) => {
    const source = sourceOf(PLAIN, false, [
      ["self.commit_index >= index, 2)", "self.commit_index >= index or self.term != term)"],
      [
        '            self.term, self.voted_for, self.state = term, None, "Follower"\n',
        '            self.term, self.voted_for, self.state = term, None, "Follower"\n            lock.notify_all()\n',
      ],
    ]);
    const singleThreaded = source.replaceAll("ThreadingHTTPServer", "HTTPServer");
    expect((await judge(sandbox, PLAIN, singleThreaded, "--in-memory")).summary).toBe(
      "9 of 10 scenarios held, 1 left out.",
    );
  });

  test.for(["log_length", "none"] as const)(
    "finds a log that is saved only with a new term, with the status %s",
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
      const { scenarios } = await judge(sandbox, student, source);
      expect(scenarios.at(-1)!.failure).toMatchObject({
        code: "survives-restart",
        evidence: expect.stringMatching(/with \d+ entries, and had \d+/),
      });
    },
  );

  test("does not judge a program whose route it cannot find, until it is named", async ({ sandbox }) => {
    const student = { ...PLAIN, route: "/do/it" };
    const source = sourceOf(student, false);
    const unnamed = await judge(sandbox, student, source, "--in-memory");
    expect(unnamed).toMatchObject({ code: 3, ok: false, verdict: "not judged", failure: undefined });
    expect(unnamed.notes.join()).toContain("--command-route");
    expect(unnamed.markdown).not.toMatch(/SET |caught up|committed/);
    expect((await judge(sandbox, student, source, "--in-memory", "--command-route", "do/it")).code).toBe(0);
  });

  test("does not blame a program whose form of the peers it cannot find", async ({ sandbox }) => {
    const source = sourceOf(PLAIN, false, [["    return peer\n", '    return "none"\n']]);
    const { code, notes, markdown } = await judge(sandbox, PLAIN, source, "--in-memory", "--patience", "3");
    expect(code).toBe(3);
    expect(notes.join()).toContain("found no form of the peer list");
    expect(markdown).toContain("no call of a node reached a peer");
  });

  test("quotes the error that has kept a program from calling its peers", async ({ sandbox }) => {
    const source = sourceOf(PLAIN, false, [
      ["threading.excepthook = on_exception", ""],
      ["for peer in PEERS:", "for peer in OTHERS:"],
    ]);
    const { summary } = await judge(sandbox, PLAIN, source, "--scenarios", "1", "--patience", "3");
    expect(summary).toContain("printed: NameError: name 'OTHERS' is not defined");
  });

  test("blames a program that never stands for election", async ({ sandbox }) => {
    const source = sourceOf(PLAIN, false, [["in_thread(node.run_timer)", ""]]);
    const { code, failure } = await judge(sandbox, PLAIN, source, "--in-memory", "--patience", "2");
    expect([code, failure?.code, failure?.hint]).toEqual([
      1,
      "elects-leader",
      expect.stringContaining("timer"),
    ]);
  });

  test("finds from the calls alone that a program keeps nothing", async ({ sandbox }) => {
    const { scenarios } = await judge(sandbox, WITHOUT_STATUS, sourceOf(WITHOUT_STATUS, false));
    expect(scenarios.flatMap(({ failure }) => failure?.code ?? [])).toEqual(["survives-restart"]);
  });
});

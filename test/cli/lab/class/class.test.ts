import { execFileSync } from "node:child_process";
import {
  existsSync,
  mkdirSync,
  mkdtempSync,
  readFileSync,
  rmSync,
  symlinkSync,
  writeFileSync,
} from "node:fs";
import { tmpdir } from "node:os";
import { dirname, join } from "node:path";
import { afterEach, beforeEach, describe, expect, test } from "vitest";
import { classCsv, excelCsv } from "../../../../cli/lab/class/class-csv.ts";
import { ClassFiles } from "../../../../cli/lab/class/class-files.ts";
import { overviewHtml, unjudgedHtml } from "../../../../cli/lab/class/class-pages.ts";
import type { ClassResult, ClassRow } from "../../../../cli/lab/class/class-result.ts";
import { totalsOf } from "../../../../cli/lab/class/class-result.ts";
import { runLabChild } from "../../../../cli/lab/class/lab-child.ts";
import { localWord, withSubmission } from "../../../../cli/lab/class/submission-template.ts";
import { findSubmissions } from "../../../../cli/lab/class/submissions.ts";
import { readTemplate } from "../../../../cli/lab/harness/template.ts";
import { canLinkDirectories, IS_WINDOWS } from "../../../support/machine.ts";

let root: string;
beforeEach(() => {
  root = mkdtempSync(join(tmpdir(), "raft-lite-test-"));
});
afterEach(() => {
  rmSync(root, { recursive: true });
});

/** Creates empty files at these paths under `root`. */
function put(...paths: string[]): void {
  for (const path of paths) {
    mkdirSync(dirname(join(root, path)), { recursive: true });
    writeFileSync(join(root, path), "");
  }
}

function row(submission: string, ...codes: ClassRow["codes"]): ClassRow {
  const verdict = codes.length > 0 ? "failed" : "passed";
  return {
    submission,
    verdict,
    doubt: null,
    faults: codes.length,
    codes,
    rules: [],
    summary: "",
    report: `${submission}/report.html`,
  };
}

function resultOf(...submissions: ClassRow[]): ClassResult {
  const date = "2026-01-02T03:04:05.000Z";
  return { complete: true, program: "", flags: [], date, notes: [], ...totalsOf(submissions), submissions };
}

describe("the {submission} placeholder", () => {
  const path = '/class/O\'Neil, "Zoë" $HOME `id` {id} {submission} $& \\ 李;*';

  test
    .skipIf(IS_WINDOWS)
    .for([
      "printf %s {submission}/a",
      'printf %s "{submission}/a"',
      "printf %s '{submission}'/a",
      `: "it's" \\"; printf %s {submission}/a`,
      'printf %s "$(printf %s {submission})/a"',
      'printf %s "$(printf %s "{submission}")/a"',
    ])(
    "a submission path with special characters reaches the program unchanged in %s",
    { tags: "long" },
    (template) => {
      const line = readTemplate(withSubmission(template, path))({
        id: "A",
        port: 1,
        directory: "",
        peers: [],
      });
      expect(execFileSync("sh", ["-c", line], { encoding: "utf8" })).toBe(`${path}/a`);
    },
  );

  test.for([
    ["{submission}\\a", "C:\\b c", '"C:\\b c"\\a'],
    ['"{submission}\\a"', "C:\\b & c", '"C:\\b & c\\a"'],
    ['"{submission}\\a"', "C:\\b", '"C:\\b\\a"'],
    ['"{submission}\\a"', "C:\\b%OS%", '"C:\\b"%"OS"%"\\a"'],
    ["{submission}", "C:\\{id}", '"C:\\{"id"}"'],
  ] as const)(
    "on Windows, the command template %s gets the submission path %s quoted for cmd.exe",
    ([template, folder, line]) => {
      expect(withSubmission(template, folder, "win32")).toBe(line);
    },
  );

  test.for([
    ["python3 {submission}/node.py --dir . >/dev/null 2>&1", undefined],
    ['cd {dir} && python3 "{submission}/node.py" >{dir}/log', undefined],
    ["node bin/raft-lite.js {submission}", "bin/raft-lite.js"],
    ["sh {submission}/run.sh --from=..", ".."],
    ["python3 {submission}/node.py 2>> errors.log", "errors.log"],
    ['"$PWD/run.sh" {submission}', "$PWD"],
  ] as const)(
    "`localWord` finds the argument of the command template %s that depends on the working directory: %s",
    ([template, word]) => {
      expect(localWord(template)).toBe(word);
    },
  );
});

describe("the submissions", () => {
  test.skipIf(!canLinkDirectories())("the parent of a new --out behind a link is not a submission", () => {
    put("in/ann/a", "in/reports/a");
    symlinkSync(join(root, "in"), join(root, "link"), "junction");
    const { submissions } = findSubmissions(join(root, "in"), join(root, "link/reports/new/today"));
    expect(submissions.map(({ name }) => name)).toEqual(["ann"]);
  });

  test("the submissions are the non-hidden folders, in natural sort order", () => {
    put("in/s10/a", "in/s2/a", "in/Ärne/a", "in/.git/a", "in/__MACOSX/a", "in/late.zip", "in/.DS_Store");
    put("in/reports/old/a", "in/last year/.raft-lite-reports");
    const { submissions, notes } = findSubmissions(join(root, "in"), join(root, "in/reports/new"));
    expect(submissions.map(({ name }) => name)).toEqual(["Ärne", "s2", "s10"]);
    expect(notes).toEqual([
      expect.stringMatching(/: late.zip\.$/),
      expect.stringMatching(/last year, reports/),
    ]);
  });

  test.skipIf(!canLinkDirectories())("a link is a submission, and a broken one has an obstacle", () => {
    put("in/ann/a", "far/a");
    symlinkSync(join(root, "far"), join(root, "in/linked"), "junction");
    symlinkSync(join(root, "gone"), join(root, "in/broken"), "junction");
    const { submissions } = findSubmissions(join(root, "in"), join(root, "out"));
    expect(submissions.map(({ name }) => name)).toEqual(["ann", "broken", "linked"]);
    expect(submissions.filter(({ obstacle }) => obstacle).map(({ name }) => name)).toEqual(["broken"]);
  });

  test("a submission's report folder is renamed if it would collide with a summary file such as class.csv", () => {
    put("in/Index.html/a", "in/class.csv/a", "in/class.csv_/a");
    const { submissions } = findSubmissions(join(root, "in"), join(root, "out"));
    expect(submissions.map(({ reportFolder }) => reportFolder)).toEqual([
      "class.csv__",
      "class.csv_",
      "Index.html_",
    ]);
  });

  test.for([
    ["none", "out", "does not exist"],
    ["zips/a.zip", "out", "cannot be read as a directory"],
    ["zips", "out", "only files such as a.zip: unpack"],
    ["in", "in/.", "would overwrite the students' files"],
  ] as const)(
    "`lab --each` rejects the submissions directory %s combined with the report directory %s",
    ([directory, out, message]) => {
      put("in/anna/report.md", "zips/a.zip");
      expect(() => findSubmissions(join(root, directory), join(root, out))).toThrow(
        expect.objectContaining({ code: "wrong-usage", message: expect.stringContaining(message) }),
      );
    },
  );
});

describe("the table of results for a class of students", () => {
  const firstCell = (name: string) =>
    classCsv([row(name)])
      .split("\r\n")[1]!
      .split(",passed")[0];

  test("class.csv starts with a header row and is quoted according to RFC 4180", () => {
    expect(classCsv([{ ...row('Ng, "Zoë"', "answers", "serves"), report: null }])).toBe(
      'submission,verdict,faults,codes,report,rules,doubt\r\n"Ng, ""Zoë""",failed,2,answers serves,,,\r\n',
    );
    expect(excelCsv([row("李")]).toString("utf16le")).toMatch(/^\ufeffsubmission\tverdict.*\r\n李\tpassed\t/);
  });

  test.for("=1+1 +a -a @a 007 1e5 12-3 1.10 Mar-3 5% (5) TRUE 123456789012".split(" "))(
    "class.csv escapes the submission name %s so that spreadsheets read it as text",
    (name) => expect(firstCell(name)).toBe(`'${name}`),
  );

  test.for("anna May O'Neil 20231234 s1 e5 t1 team-3 1a 李".split(" "))(
    "class.csv leaves the name %s unchanged",
    (name) => expect(firstCell(name)).toBe(name),
  );

  test("class.csv and the most frequent faults name the rules behind breaks-rule", () => {
    const rows = [
      { ...row("a", "breaks-rule", "serves"), rules: ["appends-once", "saves-vote"] },
      { ...row("b", "breaks-rule"), rules: ["saves-vote"] },
    ];
    expect(classCsv(rows)).toContain(
      "a,failed,2,breaks-rule serves,./a/report.html,appends-once saves-vote,\r\n",
    );
    expect(resultOf(...rows).faults).toEqual([
      ["breaks-rule", 2],
      ["serves", 1],
    ]);
    const [faults] = overviewHtml(resultOf(...rows)).split("<h2>Submissions");
    expect(faults).toMatch(
      /saves-vote.*2 of 2.*votedFor survives a restart.*serves.*1 of 2.*appends-once.*1 of 2/s,
    );
  });

  test("a doubt stands beside its verdict in class.csv, the overview and a fallback report", () => {
    const rows = [{ ...row("a"), doubt: "Too busy." }, row("b")];
    expect(classCsv(rows)).toContain(
      "a,passed,0,,./a/report.html,,Too busy.\r\nb,passed,0,,./b/report.html,,\r\n",
    );
    const [head, a, b] = overviewHtml(resultOf(...rows)).split('<tr class="passed">');
    expect(head).toContain("2 of 2 passed, 0 failed, 0 not judged. Rerun 1 submission in doubt");
    expect(a).toMatch(/passed, in doubt.*Too busy/);
    expect(b).not.toContain("doubt");
    expect(unjudgedHtml(rows[0]!)).toContain("Too busy.");
  });

  test("the class overview lists the most often violated rule first, and escapes submission names", () => {
    const html = overviewHtml(resultOf(row('<b> "#1?%', "answers", "serves"), row("b", "serves"), row("c")));
    expect(html).toMatch(/1 of 3 passed, 2 failed.*serves.*2 of 3.*answers.*1 of 3/s);
    expect(html).toContain('<a href="%3Cb%3E%20%22%231%3F%25/report.html"><bdi>&lt;b&gt; &quot;#1?%</bdi>');
  });
});

describe("the report files for a class of students", () => {
  test("a new run of `lab --each` deletes the previous run's reports and no other files", () => {
    new ClassFiles(root).begin(["left", "marked"], resultOf());
    put("left/report.html", "marked/report.md", "marked/grade.txt", "other/report.html", "new/result.json");
    new ClassFiles(root).begin(["new"], resultOf());
    const paths = ["left", "marked/report.md", "marked/grade.txt", "other/report.html", "new/result.json"];
    expect(paths.filter((path) => existsSync(join(root, path)))).toEqual([paths[2], paths[3]]);
  });

  test("no results are lost if class.csv cannot be written", () => {
    put("class.csv/held", "anna/report.html");
    const files = new ClassFiles(root);
    expect(() => files.begin(["anna"], resultOf())).toThrow("close it if a spreadsheet has it open");
    expect(existsSync(join(root, "anna/report.html"))).toBe(true);
    files.update(resultOf());
    expect(() => files.finish(resultOf(row("anna")))).toThrow(
      /results of this run were saved to .*class-20260102030405.csv/,
    );
    expect(readFileSync(join(root, "class-20260102030405.csv"), "utf8")).toContain("anna,passed");
  });
});

test("a lab process that hangs is killed at its time limit", { tags: "long" }, async () => {
  writeFileSync(join(root, "hangs.js"), "setTimeout(() => {}, 60_000)");
  const { argv, execArgv } = process;
  Object.assign(process, { argv: [argv[0], join(root, "hangs.js")], execArgv: [] });
  const { signal } = new AbortController();
  const outcome = runLabChild({ flags: [], sharesDirectory: false, limitMs: 1, signal });
  Object.assign(process, { argv, execArgv });
  expect(await outcome).toEqual({
    outcome: expect.stringContaining("did not finish within"),
    mayComeFromLoad: true,
  });
});

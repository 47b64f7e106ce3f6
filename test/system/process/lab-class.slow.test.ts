import { existsSync, readdirSync, readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { describe, expect } from "vitest";
import type { ClassResult } from "../../../cli/lab/class/class-result.ts";
import { runLabChild } from "../../../cli/lab/class/lab-child.ts";
import { STUDENTS, sourceOf } from "../../cli/lab/students/programs.ts";
import { CLASS_TEMPLATE, START_SCRIPT, START_SCRIPT_PATH } from "../../support/class-guide.ts";
import { IS_WINDOWS } from "../../support/machine.ts";
import type { Sandbox } from "../../support/process/sandbox-test.ts";
import { CHECKOUT, NODE, test } from "../../support/process/sandbox-test.ts";
import { until } from "../../support/until.ts";

/** Tests `lab --each` with small programs and few scenarios. `npm run lab:class` tests a full class of student submissions. */

/** Returns a script that runs a Raft program, which keeps its state in its working directory. */
const raft = (more = "") => `exec "${NODE}" "${join(CHECKOUT, "test/cli/lab/node.js")}" --dir . ${more} "$@"`;
const TEMPLATE = '. "{submission}/run.sh"';

function handIn(sandbox: Sandbox, scripts: Record<string, string>): void {
  for (const [name, script] of Object.entries(scripts))
    writeFileSync(join(sandbox.folder(`class/${name}`), "run.sh"), script);
}

function each(sandbox: Sandbox, ...words: string[]) {
  const template = `dir={dir}; set -- --id {id} --port {port} --peers {addresses}; ${TEMPLATE}`;
  return sandbox.raftLite("lab", ["lab", "--each", "class", "--cmd", template, ...words]);
}

const read = (sandbox: Sandbox, path: string) => readFileSync(join(sandbox.directory, path), "utf8");

function isRunning(pid: string): boolean {
  try {
    return process.kill(Number(pid), 0) && !/\) Z /.test(statOf(pid));
  } catch {
    return false;
  }
}

const statOf = (pid: string) =>
  process.platform === "linux" ? readFileSync(`/proc/${pid}/stat`, "utf8") : "";

describe.skipIf(IS_WINDOWS).concurrent("lab --each", () => {
  test("`lab --each` gives each submission its own verdict, report and working directory", async ({
    sandbox,
  }) => {
    const odd = `-O'Neil, "Zoë" $x {id}`;
    handIn(sandbox, { [odd]: raft(), anna: raft("--bug forgets"), "index.html": "kill -9 $PPID" });
    const running = each(sandbox, "--json", "--scenarios", "1,2,restart", "--out", "class/out");
    expect((await running.ended(100_000)).code).toBe(0);
    // The last column depends on the machine's load.
    const rows = read(sandbox, "class/out/class.csv").split("\r\n");
    expect(rows.map((row) => row.replace(/,[^,]*$/, ""))).toEqual([
      "submission,verdict,faults,codes,report,rules",
      `"'-O'Neil, ""Zoë"" $x {id}",passed,0,,"./-O'Neil, ""Zoë"" $x {id}/report.html",`,
      "anna,failed,1,survives-restart,./anna/report.html,",
      "index.html,not judged,0,,./index.html_/report.html,",
      "",
    ]);
    expect(JSON.parse(running.stdout) as ClassResult).toMatchObject({
      complete: true,
      faults: [["survives-restart", 1]],
    });
    expect(running.stderr).toMatch(/^\[\d\/3\] anna: failed \(survives-restart\)$/m);
    expect(read(sandbox, `class/out/${odd}/report.html`)).toContain(
      `<strong>${odd.replaceAll('"', "&quot;")}</strong>`,
    );
    expect(read(sandbox, "class/out/index.html_/report.html")).toContain("exited without a result (SIGKILL)");
    expect(JSON.parse(read(sandbox, "class/out/anna/result.json")).verdict).toBe("failed");
    expect(readdirSync(sandbox.directory)).toEqual(["class"]);
  });

  test("`lab --each` checks student submissions with the guide's command and start script", async ({
    sandbox,
  }) => {
    sandbox.folder("examples");
    writeFileSync(join(sandbox.directory, START_SCRIPT_PATH), START_SCRIPT);
    const byPosition = STUDENTS.find(({ quirk }) => quirk === "by position")!;
    const sources = {
      anna: sourceOf(STUDENTS[6]!, false),
      ben: sourceOf({ ...byPosition, server: "http.server" }, false),
      cem: "import no_such_library",
      dana: "from http.server import HTTPServer\nHTTPServer(open('cluster.json'), 'vote')",
    };
    for (const [name, source] of Object.entries(sources))
      writeFileSync(join(sandbox.folder(`class/${name}/lab 3/src`), `raft of ${name}.py`), source);
    writeFileSync(join(sandbox.folder("class/eva"), "config.py"), "print('loaded')");
    const words = ["--json", "--in-memory", "--scenarios", "1-3", "--cmd", CLASS_TEMPLATE];
    const running = sandbox.raftLite("lab", ["lab", "--each", "class", ...words]);
    await running.ended(170_000);
    expect(JSON.parse(running.stdout) as ClassResult).toMatchObject({
      notes: [],
      submissions: [
        { verdict: "passed" },
        { verdict: "passed" },
        { verdict: "not judged", summary: expect.stringContaining("no_such_library") },
        { verdict: "not judged", summary: expect.stringContaining("dana.py reads no arguments") },
        { verdict: "not judged", summary: expect.stringContaining("only configuration") },
      ],
    });
    expect(read(sandbox, "lab-report/eva/report.md")).toMatch(/Result.*only configuration.*config\.py/);
  });

  test.for([
    ["echo no such library; exit 1", false, "no such library"],
    ["echo out of memory; exit 1", true, "out of memory"],
    [
      `exec node -e 'http.createServer((_, r) => r.writeHead(500).end()).listen({port}, "127.0.0.1")'`,
      false,
      "HTTP 500",
    ],
    ["exec sleep 100", true, "connection refused"],
  ] as const)(
    "a lab run reports whether machine load can explain the failure of `%s`",
    async ([script, expected, cause], { signal }) => {
      const { argv, execArgv } = process;
      Object.assign(process, { argv: [argv[0], join(CHECKOUT, "bin/raft-lite.js")], execArgv: [] });
      const flags = [`--cmd=: {id} {port} {addresses}; ${script}`, "--patience=10"];
      const ended = runLabChild({ flags, sharesDirectory: false, limitMs: 100_000, signal });
      Object.assign(process, { argv, execArgv });
      const end = await ended;
      expect(end).toMatchObject({ outcome: { verdict: "not judged" }, mayComeFromLoad: expected });
      expect(end.outcome).toMatchObject({ summary: expect.stringContaining(cause) });
      expect(end.outcome).not.toHaveProperty("mayComeFromLoad");
    },
  );

  test("`lab --each` reruns a submission alone if one of its ports was in use", async ({ sandbox }) => {
    const firstLab = join(sandbox.directory, "first");
    const collides = `[ -e "${firstLab}" ] || echo $PPID > "${firstLab}"
      if grep -qx $PPID "${firstLab}"; then echo "OSError: Address already in use"; exit 1; fi`;
    handIn(sandbox, { anna: `${collides}\n${raft()}`, ben: "kill -9 $PPID" });
    const running = each(sandbox, "--scenarios", "1,2", "--jobs", "2");
    expect((await running.ended(100_000)).code).toBe(0);
    expect(running.stdout).toMatch(/anna: will be rerun on its own because a port.*\[2\/2\] anna: passed/s);
  });

  test.for([
    ["uses the rerun if that finds the fault again", "--bug forgets", "second-lab"],
    ["keeps the first result if the rerun misses the fault", "", "first-lab"],
  ] as const)(
    "`lab --each` reruns a failure that skipped checks under load, and %s",
    { timeout: 240_000 },
    async ([, laterBug, reported], { sandbox }) => {
      const firstLab = join(sandbox.directory, "first");
      // The node exits in scenario 12, which skips its checks. The first time, it also stalls the lab.
      const script = `[ -e "${firstLab}" ] || echo $PPID > "${firstLab}"
        if grep -qx $PPID "${firstLab}"; then lab=first bug="--bug forgets"; else lab=second bug="${laterBug}"; fi
        case $dir in */solo-*)
          [ $lab = first ] && { sleep 1; kill -STOP $PPID; sleep 1.5; kill -CONT $PPID; }
          echo "$lab-lab"; exit 1
        esac`;
      handIn(sandbox, { anna: `${script}\n${raft("$bug")}`, ben: "kill -9 $PPID" });
      const running = each(sandbox, "--scenarios", "1,2,restart,12", "--jobs", "2");
      expect((await running.ended(220_000)).code).toBe(0);
      expect(running.stdout).toMatch(/anna: will be rerun on its own.*anna: failed \(survives-restart\)/s);
      for (const file of ["result.json", "report.md"])
        expect(read(sandbox, `lab-report/anna/${file}`)).toContain(reported);
    },
  );

  test.for(["SIGINT", "SIGKILL"] as const)(
    "after %s, `lab --each` keeps the finished results and leaves no process running",
    async (signal, { sandbox }) => {
      const hangs = `echo $$ $PPID >> "${join(sandbox.directory, "pids")}"; exec sleep 100`;
      handIn(sandbox, { anna: "kill -9 $PPID", ben: hangs, cem: hangs });
      const running = each(sandbox, "--jobs", "1", "--patience", "100");
      const pids = await until("ben's nodes run", () => {
        const written = read(sandbox, "pids").match(/\d+/g)!;
        return written.length >= 6 && written;
      });
      running.signalGroup(signal);
      expect((await running.ended()).code).toBe(signal === "SIGINT" ? 1 : null);
      if (signal === "SIGINT") expect(running.stderr).toMatch(/^raft-lite: .*interrupted.*\n$/);
      await until("no process is left", () => !pids.some(isRunning));
      expect(read(sandbox, "lab-report/class.csv")).toMatch(
        /\.\/anna\/report.html,,[^,]*\r\nben,not judged,0,,,,\r\ncem,/,
      );
      expect(read(sandbox, "lab-report/index.html")).toContain("2 of 3 have no result");
    },
  );

  test.for([
    ["--each class", "requires a --cmd that contains {submission}"],
    ["--each class --cmd true", "requires a --cmd that contains {submission}"],
    ["--each class --cmd {submission} --jobs 0", "--jobs"],
    ["--each class --cmd {submission} --scenarios nothing", "nothing"],
    ["--each class --cmd {submission} --name a", "--name"],
    ["--jobs 2", "--jobs requires --each"],
  ] as const)("`lab` rejects the arguments %s", async ([words, message], { sandbox }) => {
    handIn(sandbox, { anna: "" });
    const running = sandbox.raftLite("lab", ["lab", ...words.split(" ")]);
    expect((await running.ended()).code).toBe(2);
    expect(running.lines[0]).toContain(message);
    expect(existsSync(join(sandbox.directory, "lab-report"))).toBe(false);
  });
});

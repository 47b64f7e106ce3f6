import { spawnSync } from "node:child_process";
import { mkdirSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { availableParallelism, tmpdir } from "node:os";
import { join } from "node:path";
import { parseArgs } from "node:util";
import type { ClassResult } from "../../../../cli/lab/class/class-result.ts";
import { withSubmission } from "../../../../cli/lab/class/submission-template.ts";
import { wholeNumber } from "../../../../shared/config/numbers.ts";
import { FAULTS, STUDENTS, sourceOf } from "../students/programs.ts";

/**
 * `npm run lab:class`: judges twelve programs one after another, and then `--rounds` times by one `--each`. It fails unless each
 * round gives the right verdicts and the same table in at most two thirds of the time. `--loop-seconds` takes the first time from
 * an earlier run, and `--out` keeps the last round's reports. It needs Python with Flask.
 */

const { values } = parseArgs({
  options: {
    rounds: { type: "string", default: "3" },
    "loop-seconds": { type: "string" },
    out: { type: "string" },
  },
});
const rounds = wholeNumber("--rounds", values.rounds, 0, 100);
const BIN = join(import.meta.dirname, "../../../../bin/raft-lite.js");
const TEMPLATE = "python3 {submission}/node.py --id {id} --port {port} --peers {peers}";

const scratch = mkdtempSync(join(tmpdir(), "raft-lite-class-"));
process.on("exit", () => rmSync(scratch, { recursive: true, force: true }));
const [directory, out] = [join(scratch, "class"), values.out ?? join(scratch, "out")];
// Skip programs with positional arguments, because one command template must start all programs.
const students = STUDENTS.filter(({ quirk }) => quirk !== "by position");
const programs = Array.from({ length: 12 }, (_, at) => {
  const student = students[at % students.length]!;
  const isCorrect = at % 3 === 1;
  const path = join(directory, `Student ${at + 1} (${isCorrect ? "correct" : student.fault})`);
  mkdirSync(path, { recursive: true });
  writeFileSync(join(path, "node.py"), sourceOf(student, !isCorrect));
  return { path, rule: isCorrect ? null : FAULTS[student.fault].rule };
});

function lab(...words: string[]): { readonly seconds: number; readonly stdout: string } {
  const beganAt = performance.now();
  const { stdout } = spawnSync(process.execPath, [BIN, "lab", "--json", "--in-memory", ...words], {
    encoding: "utf8",
    stdio: ["ignore", "pipe", "inherit"],
    maxBuffer: 2 ** 28,
  });
  return { seconds: (performance.now() - beganAt) / 1000, stdout };
}

function check(holds: boolean, claim: string): void {
  console.log(`${holds ? "✓" : "✗"} ${claim}`);
  if (!holds) process.exitCode = 1;
}

let loopSeconds = Number(values["loop-seconds"] ?? 0);
for (const [at, { path }] of (loopSeconds > 0 ? [] : programs).entries()) {
  const { seconds } = lab("--cmd", withSubmission(TEMPLATE, path), "--out", join(scratch, "single"));
  console.log(`program ${at + 1} alone: ${seconds.toFixed(0)} s`);
  loopSeconds += seconds;
}
console.log(`One after another: ${loopSeconds.toFixed(0)} s, on ${availableParallelism()} cores`);

let firstTable: string | undefined;
for (let round = 1; round <= rounds; round++) {
  const { seconds, stdout } = lab("--each", directory, "--cmd", TEMPLATE, "--out", out);
  const { submissions } = JSON.parse(stdout) as ClassResult;
  const table = readFileSync(join(out, "class.csv"), "utf8");
  if (table !== firstTable) console.log(table);
  const isRight = programs.every(({ rule }, at) =>
    rule === null ? submissions[at]?.verdict === "passed" : submissions[at]?.codes.includes(rule),
  );
  const share = seconds / loopSeconds;
  check(isRight, `round ${round}: the correct programs pass, and each fault is found`);
  check(share <= 2 / 3, `round ${round}: ${seconds.toFixed(0)} s, which is ${share.toFixed(2)} of that time`);
  if (firstTable !== undefined) check(table === firstTable, `round ${round}: the table of round 1`);
  firstTable ??= table;
}

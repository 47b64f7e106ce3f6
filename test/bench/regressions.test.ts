import { spawnSync } from "node:child_process";
import { expect, test } from "vitest";
import { compare } from "../../bench/regressions/verdict.ts";
import { releasesMissing } from "../system/compat/support/release.ts";

const BASE = {
  timeMs: 100,
  neighborMs: 100,
  awakeMs: 100,
  calls: 100_000,
  bytesWritten: 100_000,
  bytesSent: 100_000,
  rowsRead: 100,
  rowsWritten: 100,
};

test.for(Object.entries(BASE))("%s is a regression above 1.25 times its base", ([count, value]) => {
  const isWorse = (factor: number) =>
    compare("Puts", { ...BASE, cpuMs: 1 }, { ...BASE, cpuMs: 1, [count]: factor * value }).isWorse;
  expect([0.1, 1, 1.25, 1.26].map(isWorse)).toEqual([false, false, false, true]);
});

test("CPU time is shown, but is never a regression", () => {
  expect(compare("Gets", { timeMs: 15, cpuMs: 10 }, { timeMs: 15, cpuMs: 90 })).toEqual({
    row: "| Gets | 15 | – | – | – | – | – | – | – | 10 → 90 | ok |",
    isWorse: false,
  });
});

test("a count that grows from zero is a regression only if it is not tiny", () => {
  const rowOf = (rowsRead: number) => compare("Puts", { rowsRead: 0, cpuMs: 1 }, { rowsRead, cpuMs: 1 }).row;
  expect(rowOf(3)).toMatch(/\| 0 → 3 \|.*\| ok \|$/);
  expect(rowOf(400)).toMatch(/\| \*\*0 → 400\*\* \|.*\| WORSE 10\.00× \|$/);
});

function regressions(...flags: string[]) {
  return spawnSync(process.execPath, ["bench/main.ts", "regressions", ...flags], { encoding: "utf8" });
}

test.skipIf(releasesMissing !== null)(
  "the command finds release 0.11's slow prefix deletes",
  { tags: "long", timeout: 120_000 },
  () => {
    const { status, stdout } = regressions(
      "--of",
      "0.11",
      "--with",
      "0.10",
      "--only",
      "deletes, leader, 70 ms, alone",
    );
    expect(stdout).toMatch(/^\| Prefix deletes, .* \| WORSE \d\d\.\d\d× \|$/m);
    expect(status).toBe(1);
  },
);

test.skipIf(releasesMissing !== null).for([
  ["finds release 0.12's starved writes", ["--of", "0.12"], 1],
  ["finds no starved writes in this checkout", [], 0],
] as const)("on a saturated CPU, the command %s", { tags: "long", timeout: 120_000 }, ([, flags, code]) => {
  const { status, stdout } = regressions(
    ...flags,
    "--with",
    "0.11",
    "--only",
    "17 keys, CPU saturated by puts",
  );
  expect(stdout).toContain(`${code} of 1 programs`);
  expect(status).toBe(code);
});

test.for(["Locks, follower, 70 ms, beside puts", "Object, 10 kB, mostly asleep"])(
  "%s: two runs of one version differ only in CPU time",
  { tags: "long", timeout: 120_000 },
  (name) => {
    const { status, stdout } = regressions("--with", ".", "--only", name);
    const cells = stdout.split("\n")[4]!.split(" | ");
    expect(cells[0]).toBe(`| ${name}`);
    expect(cells.slice(4, -2).join(" ")).toMatch(/^[1-9][\d,]*( [1-9][\d,]*){4}$/);
    expect(cells.slice(1, 4).join(" ")).not.toContain("→");
    expect(status).toBe(0);
  },
);

test.skipIf(releasesMissing !== null)("a commit that is too old is refused", { tags: "long" }, () => {
  const { status, stderr } = regressions("--with", "b6b6f25b");
  expect(stderr).toMatch(/^"b6b6f25b" is too old/);
  expect(status).toBe(2);
});

import { mkdirSync, mkdtempSync, readdirSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { expect, onTestFinished, test } from "vitest";
import { checkReportDirectory } from "../../../../cli/lab/report/files.ts";
import { onCloud } from "../support/on-cloud.ts";

/** Runs of `ec2 lab` that end before a scenario. test/system/hosts/ec2-lab.test.ts interrupts one in the middle. */

function emptyDirectory(): string {
  const out = mkdtempSync(join(tmpdir(), "raft-lite-report-"));
  onTestFinished(() => rmSync(out, { recursive: true }));
  return out;
}

test("a run without a verdict says that the earlier report is kept, if there is one", async () => {
  const [deployment, out] = [onCloud(), emptyDirectory()];
  expect((await deployment.ec2("lab", "--out", out)).stderr).toBe("");
  writeFileSync(join(out, "report.html"), "earlier");
  const { error, stdout, stderr } = await deployment.ec2("lab", "--out", out, "--json");
  expect(JSON.parse(stdout).error.message).toBe(error!.message);
  expect(stderr).toContain(`The earlier report is kept: ${join(out, "report.html")}\n`);
});

test("the check of --out changes no earlier report, and notices a directory in a file's place", () => {
  const out = emptyDirectory();
  writeFileSync(join(out, "report.html"), "earlier");
  checkReportDirectory(out);
  expect([readdirSync(out), readFileSync(join(out, "report.html"), "utf8")]).toEqual([
    ["report.html"],
    "earlier",
  ]);
  mkdirSync(join(out, "report.md"));
  expect(() => checkReportDirectory(out)).toThrow("name another directory with --out");
});

test("a blank --student is refused", async () => {
  const { error } = await onCloud().ec2("lab", "--out", emptyDirectory(), "--student", " ");
  expect(error!.message).toContain("--student is empty");
});

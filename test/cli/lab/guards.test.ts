import { mkdirSync, readFileSync, rmSync, symlinkSync, writeFileSync } from "node:fs";
import { dirname, join } from "node:path";
import { expect } from "vitest";
import { labCommand } from "../../../cli/commands/lab-command.ts";
import { canLinkDirectories } from "../../support/machine.ts";
import { test } from "../../support/process/sandbox-test.ts";
import { filesIn, runInProcess, said, startInProcess } from "../in-process.ts";

/** What `raft-lite lab` replaces in its output directory, and what it must not. */
const EARLIER = ["report.html", "report.md", "lab-recordings/A/1.jsonl"];
const OWN = ["notes.md", "report.pdf", "src/report.md"];

const lab = (...words: string[]) => runInProcess(labCommand(), words);

/** Creates files whose content is "old", and returns them as `filesIn` does. */
function fill(directory: string, names: readonly string[]): Record<string, string> {
  for (const name of names) {
    mkdirSync(dirname(join(directory, name)), { recursive: true });
    writeFileSync(join(directory, name), "old");
  }
  return filesIn(directory);
}

const unchangedIn = (directory: string) =>
  Object.entries(filesIn(directory))
    .flatMap(([name, content]) => (content === "old" ? [name] : []))
    .sort();

test("a run replaces the earlier report and recordings, and no other file", { tags: "long" }, async ({
  sandbox,
}) => {
  const out = sandbox.folder("out");
  fill(out, [...EARLIER, ...OWN]);
  expect((await lab("--out", out, "--scenarios", "1", "--cmd", "exit 1")).code).toBe(3);
  expect(unchangedIn(out)).toEqual(OWN);
  expect(Object.keys(filesIn(out)).sort()).toEqual([...OWN, "report.html", "report.md"].sort());
});

test("in the image, the lab's nodes start without tokens", { tags: "long" }, async ({ sandbox }) => {
  const [script, seen] = [join(sandbox.directory, "node.cjs"), join(sandbox.directory, "seen")];
  writeFileSync(
    script,
    `require("node:fs").appendFileSync(${JSON.stringify(seen)}, process.env.RAFT_IN_IMAGE ?? "unset");`,
  );
  const words = [
    "--out",
    sandbox.folder("out"),
    "--scenarios",
    "1",
    "--cmd",
    `"${process.execPath}" "${script}"`,
  ];
  await startInProcess(labCommand(), words, { RAFT_IN_IMAGE: "1" }).ended;
  expect(readFileSync(seen, "utf8")).toMatch(/^(unset)+$/);
});

test.for([
  [["--cmd", ""], "--cmd is empty"],
  [["--cmd", "exit 1", "--scenarios", "99"], "--scenarios"],
  [["--cmd", "exit 1", "--patience", "0"], "--patience"],
  [["--cmd", "exit 1", "--each", ""], "--each is empty"],
] as const)("%j is wrong usage, and keeps the earlier report", async ([words, text], { sandbox }) => {
  const out = sandbox.folder("out");
  const before = fill(out, EARLIER);
  expect(await lab("--out", out, ...words)).toEqual(said(2, text));
  expect(filesIn(out)).toEqual(before);
});

test("--out is lab-report by default, and an empty one does not mean the current directory", async () => {
  expect(labCommand().opts().out).toBe("lab-report");
  expect(await lab("--out", "", "--cmd", "")).toEqual(said(2, "--out is empty"));
});

test("a directory with the name of a report is kept, and so is the rest of the earlier report", async ({
  sandbox,
}) => {
  const out = sandbox.folder("out");
  const before = fill(out, ["report.html", "report.md/mine"]);
  expect(await lab("--out", out, "--cmd", "exit 1")).toEqual(said(1, "cannot write the report"));
  expect(filesIn(out)).toEqual(before);
});

test("--each does not put reports over the students' files", async ({ sandbox }) => {
  const each = sandbox.folder("class");
  const before = fill(each, ["ann/report.md"]);
  const outcome = await lab("--each", each, "--out", each, "--cmd", "exit 1 {submission}");
  expect(outcome).toEqual(said(2, "would overwrite the students' files"));
  expect(filesIn(each)).toEqual(before);
});

test.skipIf(!canLinkDirectories())(
  "--each removes the reports of its previous run, and no other file",
  async ({ sandbox }) => {
    const [each, out] = [sandbox.folder("class"), sandbox.folder("out")];
    // A submission that is a broken link gets a report, without the cost of a lab.
    const judge = async (name: string) => {
      symlinkSync(join(sandbox.directory, "missing"), join(each, name), "junction");
      expect((await lab("--each", each, "--out", out, "--cmd", "exit 1 {submission}")).code).toBe(0);
      rmSync(join(each, name));
    };
    await judge("ann");
    const own = ["ann/grade.txt", "bob/grade.txt", "notes.md", "other/report.html"];
    fill(out, [...own, "ann/report.html", "bob/result.json"]);
    await judge("bob");
    expect(unchangedIn(out)).toEqual(own);
  },
);

import { spawnSync } from "node:child_process";
import { describe, expect, test } from "vitest";
import {
  lineOfRole,
  newLinesScript,
  pastElectionsScript,
  readLog,
  roleIn,
} from "../../../../cli/ec2/lab/node-log.ts";
import * as log from "../../../../shared/health/log/log-text.ts";
import { IS_WINDOWS } from "../../../support/machine.ts";

const logText = (id: string, trace: object) => log.logText(id, trace as never);
const line = (text: string) => ({ id: "D", epochMs: 0, text });

test.each([
  [logText("D", { type: "candidate", term: 4, cause: "timeout" }), { state: "Candidate", term: 4 }],
  [logText("D", { type: "leader", term: 4 }), { state: "Leader", term: 4 }],
  [logText("D", { type: "follows", leader: "A1", term: 12 }), { state: "Follower", term: 12 }],
  [logText("D", { type: "stepped-down", cause: "no-quorum", term: 4 }), { state: "Follower", term: 4 }],
  [logText("D", { type: "resumed", directory: "/d", term: 3, entries: 2 }), { state: "Follower", term: 3 }],
  [logText("D", { type: "started", port: 7000 }), { state: "Follower", term: null }],
  [logText("D", { type: "stopped" }), { state: "Down", term: null }],
  ["raft-lite.service: Main process exited, code=killed, status=9/KILL", { state: "Down", term: null }],
  [logText("D", { type: "entry-applied", cmd: "SET a=[Node D] Became Leader (term 9)" }), null],
])("the role in %s", (text, role) => {
  expect(roleIn(line(text))).toEqual(role);
});

test("a line that was cut at the output's limit is dropped, and control characters are escaped", () => {
  const output =
    "now 1800000001.5\n0000.25 raft-lite[7]: cut\n1800000000.250000 raft-lite[7]: a: \u001b[2J\n";
  const { epochMs, lines } = readLog("A", output);
  expect(epochMs).toBe(1_800_000_001_500);
  expect(lines).toEqual([
    { id: "A", epochMs: 1_800_000_000_250, text: expect.stringMatching(/^a: \\\w+\[2J$/) },
  ]);
});

describe.skipIf(IS_WINDOWS)("the scripts' filters", { tags: "long" }, () => {
  /** Runs a script's last line, with `texts` in place of journalctl's output. */
  function filtered(script: string[], texts: string[]) {
    const input = texts.map((text, at) => `${1_800_000_000 + at}.000000 raft-lite[7]: ${text}\n`).join("");
    const filter = script
      .at(-1)!
      .replace(/^.*? \| /, "")
      .replace(/ \| tac$/, "");
    const { stdout, stderr } = spawnSync("sh", ["-c", filter], { input, encoding: "utf8" });
    expect(stderr).toBe("");
    return readLog("A", stdout).lines;
  }
  const entryLines = (cmd: string, commandIndex: number) => [
    logText("A", { type: "entry-appended", cmd, term: 1, leader: true }),
    logText("A", { type: "entry-appended", cmd, term: 1, leader: false }),
    logText("A", { type: "entry-committed", ordinal: commandIndex, leader: true }),
    logText("A", { type: "entry-applied", cmd }),
  ];

  test.each(["SET x=5", "SET x (1 byte)"])(
    "keep the lab's %s and all other events, but no entry of another client",
    (logged) => {
      const kept = [...entryLines(logged, 7), logText("A", { type: "leader", term: 2 }), "an error"];
      const others = [...entryLines("SET x=55", 77), ...entryLines("SET password=SET", 8)];
      const lines = filtered(newLinesScript(0, [{ command: "SET x=5", index: 7 }]), [...others, ...kept]);
      expect(lines.map(({ text }) => text)).toEqual(kept);
    },
  );

  test("find an election behind any number of entries", () => {
    const election = [
      logText("A", { type: "leader", term: 2 }),
      logText("A", { type: "stopped" }),
      "raft-lite.service: Main process exited, code=killed, status=9/KILL",
      logText("A", { type: "vote-received", from: "B", preVote: false }),
      logText("A", { type: "candidate", term: 2, cause: "peer-lost" }),
      ...["peer-lost", "transfer", "founding"].map((cause) =>
        logText("A", { type: "candidacy-cause", cause, leader: "C" }),
      ),
    ];
    const entries = Array.from({ length: 500 }, (_, at) => entryLines("SET a=Became Leader", at)).flat();
    const lines = filtered(pastElectionsScript(), [...entries, ...election]);
    expect(lines.map(({ text }) => text)).toEqual(election);
    expect(lineOfRole(lines, { id: "A", term: 2 }, "Leader")).toBe(lines[0]);
  });
});

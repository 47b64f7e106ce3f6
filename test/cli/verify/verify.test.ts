import { execFile } from "node:child_process";
import { mkdirSync, mkdtempSync, rmSync, symlinkSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { afterAll, describe, expect, test } from "vitest";
import { checkRecordings } from "../../../cli/verify/check-recordings.ts";
import { findRecordings } from "../../../cli/verify/find-recordings.ts";
import { verdictText } from "../../../cli/verify/verdict-text.ts";
import type { Verdict } from "../../../shared/recording/verdict.ts";
import { crc32c } from "../../../shared/storage/crc32c.ts";
import type { Tape } from "../../shared/recording/support.ts";
import { healthy, healthyState, verdictOf, wins } from "../../shared/recording/support.ts";
import { canLinkDirectories, IS_WINDOWS } from "../../support/machine.ts";

const BIN = join(import.meta.dirname, "../../../bin/raft-lite.js");
const temporary = mkdtempSync(join(tmpdir(), "raft-lite-verify-"));
afterAll(() => rmSync(temporary, { recursive: true }));

function verify(...args: string[]): Promise<{ code: number; stdout: string; stderr: string }> {
  return new Promise((resolve) => {
    const child = execFile(process.execPath, [BIN, "verify", ...args], (_error, stdout, stderr) => {
      resolve({ code: child.exitCode ?? -1, stdout, stderr });
    });
  });
}

/** Writes the recordings in the layout that nodes use: one directory per node, with a `trace` folder inside. */
function store(name: string, tapes: readonly Tape[]): string {
  const directory = join(temporary, name);
  for (const tape of tapes) {
    const own = join(directory, tape.node, "trace");
    mkdirSync(own, { recursive: true });
    for (const file of tape.files()) writeFileSync(join(own, file.path), file.bytes);
  }
  return directory;
}

test("`verify` exits with 0 for flight recordings without a violation, and lists its checks and any missing data", {
  tags: "long",
}, async () => {
  const [a, b] = healthy();
  b.add({ event: "stopped" });
  const directory = store("healthy", [a, b]);
  const { code, stdout, stderr } = await verify(directory);
  expect({ code, stderr }).toEqual({ code: 0, stderr: "" });
  const file = join(directory, "A/trace/A-storeA-000001.ndjson");
  expect(stdout).toBe(
    [
      "NODE  STORE   STARTS  FROM                      TO                        RECORDS  TERM  LOG  COMMIT  ENDS",
      "A     storeA  1       2023-11-14T22:13:20.000Z  2023-11-14T22:13:20.000Z  8        1     10   10      open",
      "B     storeB  1       2023-11-14T22:13:20.000Z  2023-11-14T22:13:20.000Z  10       1     10   10      stopped",
      "",
      "Cluster cluster: 1 leader, committed up to entry 10",
      "  terms led: A 1",
      "",
      "Gaps that could not be checked:",
      `  A may have kept running after its last record (${file}:8)`,
      "  no recording found for C, a member of cluster cluster",
      "",
      "Accepted: 2 recordings, no Raft rule violations found.",
      "",
    ].join("\n"),
  );
});

test("`verify` exits with 1 for a violation, and prints the rule and both conflicting records", {
  tags: "long",
}, async () => {
  const [a, b, c] = healthy();
  a.add(...wins("A", 2));
  b.add(...wins("B", 2));
  const directory = store("broken", [a, b, c]);
  const { code, stdout, stderr } = await verify(directory);
  expect({ code, stderr }).toEqual({ code: 1, stderr: "" });
  expect(stdout).toContain(
    [
      "election-safety: A and B were both leader in term 2",
      `  ${join(directory, "A/trace/A-storeA-000001.ndjson")}:12`,
      '    {"seq":11,"wall":1700000000000,"at":0,"event":"leader","term":2,',
    ].join("\n"),
  );
  expect(stdout).toContain(`  ${join(directory, "B/trace/B-storeB-000001.ndjson")}:13\n    {"seq":12,`);
  expect(stdout).toMatch(/\nRefused: 1 finding\.\n$/);

  const json = await verify(directory, "--json");
  expect(json.code).toBe(1);
  expect(JSON.parse(json.stdout)).toMatchObject({
    accepted: false,
    findingCount: 1,
    findings: [{ rule: "election-safety", records: [{ line: 12 }, { line: 13 }] }],
    recordings: [{ node: "A" }, { node: "B" }, { node: "C" }],
  });
});

test("`verify` finds recordings in a file, a directory or several directories", async () => {
  const [a, b, c] = healthy();
  const directory = store("several", [a, b, c]);
  const path = (node: string) => join(directory, node, "trace");
  const nodesOf = async (...paths: string[]) => (await findRecordings(paths)).map(({ node }) => node).sort();
  expect(await nodesOf(directory)).toEqual(["A", "B", "C"]);
  expect(await nodesOf(path("A"), path("B"))).toEqual(["A", "B"]);
  expect(await nodesOf(join(path("C"), "C-storeC-000001.ndjson"))).toEqual(["C"]);
});

test.skipIf(!canLinkDirectories())("a recording that is reachable by several paths counts once", async () => {
  const [directory, link] = [store("linked", healthy()), join(temporary, "link")];
  symlinkSync(directory, link, "junction");
  const found = await findRecordings([directory, join(directory, "A", "trace"), link]);
  expect(found.map(({ node }) => node).sort()).toEqual(["A", "B", "C"]);
});

describe("files that are removed while they are read", () => {
  const rotated = (): Tape => {
    const [a] = healthy();
    return a.open("rotated", healthyState("A")).open("rotated", healthyState("A"));
  };
  const file = (directory: string, segment: number) =>
    join(directory, `A/trace/A-storeA-00000${segment}.ndjson`);

  test("`verify` checks the remaining files if a running node deletes old ones during the read", async () => {
    const directory = store("room", [rotated()]);
    let segment = 0;
    const verdict = await checkRecordings([directory], async (paths) => {
      const found = await findRecordings(paths);
      if (++segment < 3) rmSync(file(directory, segment));
      return found;
    });
    expect(verdict.findings).toEqual([]);
    expect(verdict.recordings).toMatchObject([{ files: 1, commit: 10 }]);
    expect(verdict.gaps.map(({ kind }) => kind)).toContain("head");
  });

  test("`verify` fails with recording-gone if files keep disappearing during the read", async () => {
    const directory = store("no-room", [rotated()]);
    const find: typeof findRecordings = async (paths) => {
      store("no-room", [rotated()]);
      const found = await findRecordings(paths);
      rmSync(file(directory, 2));
      return found;
    };
    await expect(checkRecordings([directory], find)).rejects.toMatchObject({ code: "recording-gone" });
  });
});

test.skipIf(IS_WINDOWS)("`verify` refuses to read a device such as /dev/zero", { tags: "long" }, async () => {
  const device = join(temporary, "P-storeP-000001.ndjson");
  symlinkSync("/dev/zero", device);
  const { code, stderr } = await verify(device);
  expect(code).toBe(2);
  expect(stderr).toContain(`cannot read ${device}: not a file or directory`);
});

describe("usage errors of `verify`", () => {
  mkdirSync(join(temporary, "empty"));
  writeFileSync(join(temporary, "empty", "notes.ndjson"), "{}\n");
  const [a] = healthy();
  store("twice/one", [a]);
  store("twice/two", [a]);
  const newer = store("newer", [a]);
  const [file] = a.files();
  writeFileSync(
    join(newer, "A/trace/A-storeA-000001.ndjson"),
    resealed(file!.lines[0]!.replace('"version":1', '"version":2')),
  );

  test.each([
    [[], "missing required argument"],
    [["--frobnicate", "x"], "--frobnicate"],
    [["nowhere"], `cannot read ${join(temporary, "nowhere")}: no such file or directory`],
    [["empty"], `no recording found in ${join(temporary, "empty")}; specify a node's data directory`],
    [["empty/notes.ndjson"], `no recording found in ${join(temporary, "empty/notes.ndjson")}`],
    [["healthy", "nowhere"], `cannot read ${join(temporary, "nowhere")}`],
    [["twice"], "are both file 1 of node A, store storeA"],
    [["newer"], "uses recording version 2, but this release reads version 1"],
  ])(
    "`verify` %j exits with 2 and prints the cause and points to --help",
    { tags: "long" },
    async (paths, message) => {
      const { code, stdout, stderr } = await verify(
        ...paths.map((path) => (path.startsWith("-") ? path : join(temporary, path))),
      );
      expect({ code, stdout }).toEqual({ code: 2, stdout: "" });
      expect(stderr).toContain(message);
      expect(stderr).toContain(" verify --help' for usage.");
      expect(stderr).not.toContain("    at ");
    },
  );
});

describe("the text output of verify", () => {
  const lines = async (...tapes: Tape[]): Promise<string[]> => verdictText(await verdictOf(...tapes));

  test("consecutive terms are printed as a range", async () => {
    const [a, b, c] = healthy();
    for (const term of [2, 3, 5]) a.add(...wins("A", term));
    expect(await lines(a, b, c)).toContain("  terms led: A 1-3, 5");
  });

  test("`verify` prints a node's boot numbers as a range, and reports a boot that left no recording", async () => {
    const [a, b, c] = healthy();
    c.open("started", healthyState("C"), { boot: 2 }).open("started", healthyState("C"), { boot: 4 });
    const text = await lines(a, b, c);
    expect(text[3]).toMatch(/^C +storeC +1-4 /);
    expect(text).toContain("  C left no record of start 3 (C-storeC-000002.ndjson:1)");
  });

  test("`verify` prints the first 20 findings and the total count", async () => {
    const [a, b, c] = healthy();
    for (let round = 0; round < 150; round++) c.add({ event: "term", term: 1 });
    const text = await lines(a, b, c);
    expect(text.at(-1)).toBe("Refused: 150 findings (showing the first 20).");
  });

  test("`verify` escapes and shortens text from a recording before printing it", () => {
    const verdict: Verdict = {
      accepted: false,
      recordings: [],
      clusters: [{ clusterId: "\u001b[31m", leaders: [], commit: 0 }],
      gaps: [],
      findings: [
        {
          rule: "recording-chain",
          message: "A\u0007",
          records: [{ path: "p", line: 1, text: `\u001b]0;${"x".repeat(10_000)}` }],
        },
      ],
      findingCount: 1,
    };
    const text = verdictText(verdict).join("\n");
    // biome-ignore lint/suspicious/noControlCharactersInRegex: that there are none is what is tested.
    expect(text).not.toMatch(/[\u0000-\u0009\u000b-\u001f]/);
    expect(text.length).toBeLessThan(5000);
  });
});

/** Returns `line` with its checksum recomputed for the first position in a file. */
function resealed(line: string): string {
  const open = line.replace(/,"crc":"[0-9a-f]{8}"\}$/, "");
  return `${open},"crc":"${crc32c(new TextEncoder().encode(open)).toString(16).padStart(8, "0")}"}\n`;
}

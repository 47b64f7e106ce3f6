import { beforeAll, describe, expect, test } from "vitest";
import type { RecordingFile } from "../../../shared/recording/read-recording.ts";
import { LineWriter, placeOf } from "../../../shared/recording/record-line.ts";
import type { FileHeader, RecordedConfiguration, Unnumbered } from "../../../shared/recording/records.ts";
import { TermRuns } from "../../../shared/recording/term-runs.ts";
import { Random } from "../../../sim/random.ts";
import { brokenRules, MemoryFile, rewritten, simulated, verdictOf } from "./support.ts";

/**
 * Tests `verify` on tampered recordings of a simulated run. It must accept unmodified recordings, reject a change at any
 * position, and report a missing start or end as a gap.
 */

const random = new Random(20_261_121, "edits");
let original: MemoryFile[] = [];

/** Search the seeds for a three-node run of suitable length, because a fixed seed's run changes with the simulator. */
beforeAll(async () => {
  for (let seed = 3; original.length === 0; seed++) {
    const files = await simulated(seed);
    const isFit = ["A", "B", "C"].every((node) => ofNode(files, node).length > 4);
    if (isFit && files.length < 40 && !files.some(({ node }) => node > "C")) original = files;
  }
});

function copies(): MemoryFile[] {
  return original.map(
    ({ node, store, segment, bytes }) => new MemoryFile(node, store, segment, bytes.slice()),
  );
}

function ofNode(files: readonly MemoryFile[], node: string): MemoryFile[] {
  return files.filter((file) => file.node === node);
}

/** Returns the node's non-empty files. A node that is killed early leaves an empty file. */
function filled(files: readonly MemoryFile[], node: string): MemoryFile[] {
  return ofNode(files, node).filter(({ lines }) => lines.length > 0);
}

/** Applies `edit` to one file of a random node, and returns the rules that verify reports as broken. */
async function rulesBrokenBy(edit: (file: MemoryFile) => void): Promise<string[]> {
  const files = ofNode(copies(), random.pick(["A", "B", "C"]));
  edit(random.pick(files.filter(({ lines }) => lines.length > 3)));
  const verdict = await verdictOf(files);
  expect(verdict.accepted).toBe(verdict.findingCount === 0);
  return brokenRules(verdict);
}

test("`verify` accepts the unmodified recordings of a simulated run, and reports their gaps", async () => {
  const { accepted, gaps, recordings } = await verdictOf(original);
  expect(accepted).toBe(true);
  expect(recordings.length).toBeGreaterThanOrEqual(3);
  expect(Math.max(...recordings.map(({ lastBoot }) => lastBoot))).toBeGreaterThan(2);
  expect(gaps.some(({ kind }) => kind === "away")).toBe(true);
});

describe("tampered recordings", () => {
  /** Asserts that verify detects `edit` at 25 random places. */
  async function expectRefused(edit: (file: MemoryFile) => void): Promise<void> {
    for (let round = 0; round < 25; round++) {
      expect(await rulesBrokenBy(edit), `round ${round}`).toContain("recording-chain");
    }
  }

  test("`verify` detects a flipped bit", async () => {
    await expectRefused((file) => {
      // Flip a bit before the last newline. Without that newline the file would count as truncated, and a record that a
      // crash has truncated has no checksum and is ignored.
      const at = random.int(0, file.bytes.lastIndexOf(0x0a) - 1);
      file.bytes[at] = file.bytes[at]! ^ (1 << random.int(0, 7));
    });
  });

  test("`verify` detects a removed line", async () => {
    await expectRefused((file) => {
      const { lines } = file;
      lines.splice(random.int(0, lines.length - 2), 1);
      file.lines = lines;
    });
  });

  test("`verify` detects two swapped lines", async () => {
    await expectRefused((file) => {
      const { lines } = file;
      const at = random.int(0, lines.length - 2);
      lines.splice(at, 2, lines[at + 1]!, lines[at]!);
      file.lines = lines;
    });
  });

  test("`verify` detects a duplicated line", async () => {
    await expectRefused((file) => {
      const { lines } = file;
      const at = random.int(0, lines.length - 1);
      lines.splice(at, 0, lines[at]!);
      file.lines = lines;
    });
  });

  test("`verify` detects a truncated file that is not the node's last", async () => {
    const files = copies();
    const [first] = filled(files, "A") as [MemoryFile];
    first.lines = first.lines.slice(0, -1);
    expect(brokenRules(await verdictOf(files))).toContain("recording-chain");
  });

  test("`verify` detects a missing file in the middle of a recording", async () => {
    const files = copies();
    const second = ofNode(files, "A")[1]!;
    const verdict = await verdictOf(files.filter((file) => file !== second));
    expect(brokenRules(verdict)).toContain("recording-chain");
    expect(verdict.findings[0]?.message).toBe("A: at least one file is missing between files 1 and 3");
  });

  test("`verify` detects two files whose names were swapped", async () => {
    const files = copies();
    const [one, two] = filled(files, "A") as [MemoryFile, MemoryFile];
    [one.bytes, two.bytes] = [two.bytes, one.bytes];
    const verdict = await verdictOf(files);
    expect(brokenRules(verdict)).toContain("recording-chain");
    expect(verdict.findings[0]?.message).toMatch(
      new RegExp(`^A: the file name does not match its header \\(file ${two.segment} of node A, .*\\)$`),
    );
  });

  test("`verify` detects a file that belongs to another node", async () => {
    const files = copies();
    filled(files, "A")[1]!.bytes = filled(files, "B")[1]!.bytes;
    expect(brokenRules(await verdictOf(files))).toContain("recording-chain");
  });

  test("`verify` reports the tampered line and the line before it", async () => {
    const files = copies();
    const file = ofNode(files, "B").find(({ lines }) => lines.length > 2)!;
    const { lines } = file;
    lines[2] = lines[2]!.replace(/"wall":\d/, '"wall":9');
    file.lines = lines;
    const { findings, gaps } = await verdictOf(files);
    expect(findings[0]).toMatchObject({
      message: "B: checksum mismatch: this is not the record that was written after the previous one",
      records: [
        { path: file.path, line: 2, text: lines[1] },
        { path: file.path, line: 3, text: lines[2] },
      ],
    });
    expect(gaps).toContainEqual(expect.objectContaining({ kind: "untold", path: file.path, line: 3 }));
  });
});

describe("forgeries with valid checksums", () => {
  test("`verify` detects a forged second vote in a term, despite valid checksums", async () => {
    const isVote = (record: Unnumbered) => record.event === "vote-granted" && !record.preVote;
    // Search for a node that voted, because the voters depend on the simulator's version.
    const voter = original.find(({ lines }) => lines.some((line) => isVote(JSON.parse(line))))!.node;
    const mine = ofNode(original, voter);
    const forged = rewritten(mine, (segments) => {
      const segment = segments.find((records) => records.some(isVote))!;
      const at = segment.findIndex(isVote);
      const vote = segment[at] as Extract<Unnumbered, { event: "vote-granted" }>;
      segment.splice(at + 1, 0, {
        ...vote,
        to: ["A", "B", "C"].find((id) => id !== vote.to && id !== voter)!,
      });
      return segments;
    });
    const others = original.filter(({ node }) => node !== voter);
    const verdict = await verdictOf(forged, others);
    expect(brokenRules(verdict)).toContain("one-vote-per-term");
    const finding = verdict.findings.find(({ rule }) => rule === "one-vote-per-term");
    expect(finding?.records).toHaveLength(2);
    // Control: the rewritten files pass without the forged vote, so that vote caused the rejection.
    expect(
      (
        await verdictOf(
          rewritten(mine, (segments) => segments),
          others,
        )
      ).accepted,
    ).toBe(true);
  });

  test("`verify` detects a file that skips sequence numbers, despite valid checksums", async () => {
    const [one] = filled(original, "A") as [MemoryFile];
    const { seq, crc } = placeOf(new TextEncoder().encode(one.lines.at(-1)!))!;
    const late = new LineWriter({ segment: one.segment, seq: seq + 3, crc });
    const {
      seq: _seq,
      segment: _segment,
      after: _after,
      crc: _crc,
      ...fileHeader
    } = JSON.parse(one.lines[0]!);
    const content = late.write([{ ...fileHeader, boot: fileHeader.boot + 1 } as Unnumbered]);
    const two = new MemoryFile("A", fileHeader.store, one.segment + 1, content);
    const verdict = await verdictOf([one, two]);
    expect(verdict.findings[0]).toMatchObject({
      rule: "recording-chain",
      message: `A: record ${seq + 3} comes after record ${seq}`,
    });
  });

  test("`verify` detects a majority that restarts without a committed entry", async () => {
    const nodes = [...new Set(original.map(({ node }) => node))];
    const majority = nodes.slice(0, Math.floor(nodes.length / 2) + 1);
    const forged = majority.flatMap((node) => rewritten(ofNode(original, node), losesCommitted));
    const others = original.filter(({ node }) => !majority.includes(node));
    const verdict = await verdictOf(forged, others);
    expect(brokenRules(verdict)).toContain("committed-never-changes");
    expect(verdict.findings.map(({ message }) => message).join("\n")).toMatch(
      /came back without entry \d+ of term \d+, which it had reported as committed/,
    );
  });

  /** Appends a restart in which the node has lost half of the entries that it knew to be committed. */
  function losesCommitted(segments: Unnumbered[][]): Unnumbered[][] {
    const log = new TermRuns([], 0);
    let commit = 0;
    let configuration: RecordedConfiguration | null = null;
    for (const record of segments.flat()) {
      if (record.event === "truncated") log.truncate(record.from);
      if (record.event !== "progress") continue;
      commit = record.commit ?? commit;
      configuration = record.configurations?.at(-1) ?? configuration;
      for (const [at, [first, term]] of (record.runs ?? []).entries()) {
        log.truncate(first);
        log.append(term, (record.runs?.[at + 1]?.[0] ?? record.last! + 1) - 1);
      }
    }
    const last = Math.floor(commit / 2);
    log.truncate(last + 1);
    const [fileHeader] = segments.at(-1)! as unknown as [FileHeader];
    const runs = log.newest(64);
    const found = {
      ...fileHeader.state,
      configuration,
      last,
      durable: last,
      commit: last,
      applied: last,
      hash: null,
      runs,
    };
    const again = { ...fileHeader, event: "started", boot: fileHeader.boot + 1, state: found } as const;
    return [...segments, [again as unknown as Unnumbered]];
  }
});

describe("accepted as a gap", () => {
  test("`verify` accepts a recording whose oldest files are missing", async () => {
    const files = ofNode(copies(), "A");
    const others = original.filter(({ node }) => node !== "A");
    expect(files.length).toBeGreaterThan(3);
    for (let left = 1; left <= files.length; left++) {
      const verdict = await verdictOf(files.slice(-left), others);
      expect(verdict.findings).toEqual([]);
      const isFromFirst = left === files.length && files[0]!.lines.length > 0;
      expect(verdict.gaps.some(({ kind, message }) => kind === "head" && message.startsWith("A "))).toBe(
        !isFromFirst,
      );
    }
  });

  test("`verify` accepts recordings that each lack a different number of their oldest files", async () => {
    const kept = original.filter(({ node, segment }) => segment > (node === "A" ? 1 : node === "B" ? 3 : 2));
    const verdict = await verdictOf(kept);
    expect(verdict.findings).toEqual([]);
    expect(verdict.gaps.filter(({ kind }) => kind === "head")).toHaveLength(verdict.recordings.length);
  });

  test("`verify` accepts a recording whose end is truncated at any byte", { tags: "long" }, async () => {
    for (let round = 0; round < 40; round++) {
      const files = copies();
      const node = random.pick(["A", "B", "C"]);
      const keep = random.int(1, ofNode(files, node).length);
      const kept = files.filter((file) => file.node !== node || file.segment <= keep);
      const last = ofNode(kept, node).at(-1)!;
      last.bytes = last.bytes.slice(0, random.int(1, last.bytes.length));
      const { findings, gaps } = await verdictOf(kept);
      expect(findings, `round ${round}`).toEqual([]);
      const isCut = !last.text.endsWith("\n");
      if (isCut) expect(gaps).toContainEqual(expect.objectContaining({ kind: "tail", path: last.path }));
    }
  });

  test("`verify` accepts a recording whose end was zeroed by a power failure", async () => {
    const files = copies();
    const last = ofNode(files, "B").at(-1)!;
    last.bytes.fill(0, last.bytes.length - 150);
    const verdict = await verdictOf(files);
    expect(verdict.findings).toEqual([]);
    expect(verdict.gaps).toContainEqual(expect.objectContaining({ kind: "tail", path: last.path }));
  });

  test("`verify` accepts an empty last file", async () => {
    const files: RecordingFile[] = copies();
    const last = ofNode(original, "B").at(-1)!;
    files.push(new MemoryFile("B", last.store, last.segment + 1, ""));
    expect((await verdictOf(files)).findings).toEqual([]);
  });

  test.each(["A", "B", "C"])("`verify` reports the missing recording of node %s as a gap", async (node) => {
    const verdict = await verdictOf(original.filter((file) => file.node !== node));
    expect(verdict.findings).toEqual([]);
    expect(verdict.gaps).toContainEqual(
      expect.objectContaining({
        kind: "missing",
        message: expect.stringContaining(`no recording found for ${node}`),
      }),
    );
  });
});

test("`verify` rejects a recording file that is passed twice", async () => {
  await expect(verdictOf(copies(), [copies()[0]!])).rejects.toMatchObject({ code: "recording-given-twice" });
});

test("`verify` rejects a recording in a newer format version", async () => {
  const files = filled(original, "A").slice(0, 1);
  const newer = rewritten(files, (segments) => {
    Object.assign(segments[0]![0]!, { version: 2 });
    return segments;
  });
  await expect(verdictOf(newer)).rejects.toMatchObject({ code: "recording-too-new" });
});

test.each<[string, object]>([
  ["an event that does not exist", { event: "coup" }],
  ["a term that is not a number", { event: "term", term: "3" }],
  ["an index that is not an integer", { event: "progress", commit: 1.5 }],
  ["a first index of appended entries but no last", { event: "progress", first: 3 }],
  ["a second file-opening record", {}],
])("`verify` rejects a line with %s, even with a valid checksum", async (_what, changes) => {
  const mine = filled(original, "A").slice(0, 1);
  const forged = rewritten(mine, ([records]) => {
    const [fileHeader, ...rest] = records!;
    const { wall, at } = fileHeader!;
    const isFileHeader = Object.keys(changes).length === 0;
    return [
      [fileHeader!, (isFileHeader ? { ...fileHeader } : { wall, at, ...changes }) as Unnumbered, ...rest],
    ];
  });
  const verdict = await verdictOf(forged);
  expect(brokenRules(verdict)).toEqual(["recording-chain"]);
});

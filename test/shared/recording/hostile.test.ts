import { describe, expect, test } from "vitest";
import { maxLineBytes } from "../../../shared/recording/segment-lines.ts";
import { crc32c } from "../../../shared/storage/crc32c.ts";
import { brokenRules, cluster, healthy, MemoryFile, progress, Tape, verdictOf } from "./support.ts";

/** Tests that `verify` rejects files crafted to crash it, like any other invalid recording. */

/** Returns a one-line recording file with a valid checksum. */
function sealed(text: string): MemoryFile {
  const open = text.slice(0, -1);
  const crc = crc32c(new TextEncoder().encode(open)).toString(16).padStart(8, "0");
  return new MemoryFile("A", "storeA", 1, `${open},"crc":"${crc}"}\n`);
}

const deep = `${"[".repeat(200_000)}${"]".repeat(200_000)}`;

test("`verify` stops reading an endless line at the length limit", async () => {
  const chunk = new Uint8Array(1 << 20);
  let chunks = 0;
  class Endless extends MemoryFile {
    override async *read(): AsyncIterable<Uint8Array> {
      for (let each = 0; each < 1000; each++) {
        chunks++;
        yield chunk;
      }
    }
  }
  const verdict = await verdictOf([new Endless("A", "storeA", 1, "")]);
  expect(brokenRules(verdict)).toEqual(["recording-chain"]);
  expect(verdict.findings[0]?.message).toBe(
    `A: the line is too long to be a record (${maxLineBytes} bytes or more)`,
  );
  // The file is read twice: once to check it, and once to quote the bad line.
  expect(chunks).toBeLessThanOrEqual((2 * maxLineBytes) / chunk.length + 4);
  expect(verdict.findings[0]?.records[0]?.text.length).toBeLessThanOrEqual(1 << 16);
});

test("`verify` accepts a line just below the length limit, and rejects one above it", {
  tags: "long",
}, async () => {
  const [a] = healthy();
  a.add({ event: "failed", code: "x".repeat(maxLineBytes - 1000) });
  expect((await verdictOf(a)).findings).toEqual([]);
  a.pop().add({ event: "failed", code: "x".repeat(maxLineBytes + 2000) });
  expect(brokenRules(await verdictOf(a))).toEqual(["recording-chain"]);
});

test("`verify` rejects a configuration with more than 1,024 voters", async () => {
  for (const [count, rules] of [
    [1024, []],
    [1025, ["recording-chain"]],
  ] as const) {
    const voters = Array.from({ length: count }, (_, at) => [`N${at}`, `store${at}`] as const);
    const configurations = [{ ...cluster, voters }];
    const entry = { first: 1, last: 1, runs: [[1, 1]] as const, hash: null, configurations };
    const tape = new Tape("A").open("started").add({ event: "term", term: 1 }, progress(entry));
    expect(brokenRules(await verdictOf(tape))).toEqual(rules);
  }
});

describe("oversized and deeply nested JSON", () => {
  test.each([
    [
      "a deeply nested event",
      `{"seq":0,"wall":0,"at":0,"event":${deep}}`,
      "event object is unknown to this version",
    ],
    [
      "an event name of 100,000 characters",
      `{"seq":0,"event":"${"x".repeat(100_000)}"}`,
      /event "xxx.* is unknown to this version/,
    ],
    [
      "a deeply nested version",
      `{"format":"raft-lite-recording","version":${deep}}`,
      "is unknown to this version",
    ],
    [
      "a version that is not a string",
      '{"format":"raft-lite-recording","version":{"toString":1,"valueOf":1}}',
      "is unknown to this version",
    ],
  ])("`verify` rejects a hostile line with a short message: %s", async (_what, line, message) => {
    const verdict = await verdictOf([sealed(line)]);
    expect(brokenRules(verdict)).toEqual(["recording-chain"]);
    expect(verdict.findings[0]?.message).toMatch(message);
    expect(verdict.findings[0]?.message.length).toBeLessThan(300);
  });
});

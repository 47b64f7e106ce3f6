import { deepEqual, equal, ok } from "node:assert/strict";
import type { RecordingFile } from "../../../../shared/recording/read-recording.ts";
import { verifyRecordings } from "../../../../shared/recording/verify.ts";
import { crc32c } from "../../../../shared/storage/crc32c.ts";
import { healthy, healthyState, hears, Tape } from "../../../shared/recording/support.ts";
import type { Check } from "./check.ts";
import { codeAmong } from "./check.ts";
import { chunks, disorder, mutate, mutateJson } from "./mutate.ts";

function withBytes(file: RecordingFile, parts: readonly Uint8Array[]): RecordingFile {
  return {
    ...file,
    async *read() {
      yield* parts;
    },
  };
}

/** Checks that a damaged recording is rejected. A truncated file is accepted, because a node may be killed. */
export function recordings(): Check {
  const files = healthy().flatMap((tape) => tape.files());
  return async (random) => {
    const file = random.pick(files);
    const bytes = random.chance(0.1)
      ? Buffer.from(`${disorder(random, file.lines).join("\n")}\n`)
      : mutate(random, file.bytes);
    const verdict = await verifyRecordings([withBytes(file, chunks(random, bytes))]);
    const wholeLines = bytes.subarray(0, bytes.lastIndexOf("\n") + 1);
    equal(verdict.accepted, wholeLines.equals(file.bytes.subarray(0, wholeLines.length)));
    if (wholeLines.length < bytes.length)
      ok(
        verdict.gaps.some(({ line }) => line !== null),
        "the cut is named",
      );
    if (random.chance(0.3)) deepEqual(await verifyRecordings([withBytes(file, [bytes])]), verdict);
    return verdict.accepted;
  };
}

/** Checks that verification returns a verdict for any content that has valid checksums. */
export function recordingsWithValidChecksums(): Check {
  const restarted = new Tape("C").open("started", healthyState("C"), { boot: 2 }).add(...hears("B", 2));
  const files = healthy()
    .with(2, restarted)
    .flatMap((tape) => tape.files());
  return async (random) => {
    const [file, other] = random.shuffle(files);
    const lines: Buffer[] = file!.lines.map((line) => Buffer.from(line.replace(/,"crc":.*/, "")));
    const at = random.pick([0, random.int(1, lines.length - 1)]);
    lines[at] = random.chance(0.8)
      ? Buffer.from(mutateJson(random, `${lines[at]}}`).slice(0, -1))
      : mutate(random, lines[at]!);
    let crc = 0;
    const sealed = lines.flatMap((line) => {
      crc = crc32c(line, crc);
      return [line, Buffer.from(`,"crc":"${crc.toString(16).padStart(8, "0")}"}\n`)];
    });
    try {
      const { accepted, findings } = await verifyRecordings([
        withBytes(file!, [Buffer.concat(sealed)]),
        other!,
      ]);
      equal(accepted, findings.length === 0);
      return accepted;
    } catch (error) {
      codeAmong(["recording-too-new"], error);
      return false;
    }
  };
}

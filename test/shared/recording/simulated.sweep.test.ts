import { execFile } from "node:child_process";
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { promisify } from "node:util";
import { expect, test } from "vitest";
import { findRecordings } from "../../../cli/verify/find-recordings.ts";
import type { GapKind } from "../../../shared/recording/evidence.ts";
import { verifyRecordings } from "../../../shared/recording/verify.ts";
import { Recordings } from "../../../sim/checkers/recordings.ts";
import { runSeed } from "../../../sim/run-seed.ts";

/** Simulates complete nodes with injected faults, and checks them using only their recordings. */

const run = promisify(execFile);

test("recordings of runs with crashes and partitions are accepted", async () => {
  const kinds = new Set<GapKind>();
  let leaders = 0;
  let records = 0;
  for (let seed = 0; seed < 8; seed++) {
    const recordings = new Recordings(seed);
    const { failure } = await runSeed(seed, { recordings });
    expect(failure, `seed ${seed}`).toBeNull();
    const verdict = await verifyRecordings(recordings.files());
    expect(verdict.findings, `seed ${seed}`).toEqual([]);
    expect(verdict.clusters, `seed ${seed}`).not.toEqual([]);
    for (const { kind } of verdict.gaps) kinds.add(kind);
    for (const cluster of verdict.clusters) leaders += cluster.leaders.length;
    for (const recording of verdict.recordings) records += recording.records;
  }
  // The accepted recordings had these kinds of gaps.
  expect([...kinds]).toEqual(expect.arrayContaining(["away", "dropped", "tail"]));
  expect(leaders).toBeGreaterThan(30);
  expect(records).toBeGreaterThan(3000);
});

test("recording a simulated run does not change its result", async () => {
  const plain = await runSeed(3);
  const recorded = await runSeed(3, { recordings: new Recordings(3) });
  expect(recorded).toEqual(plain);
});

test("npm run sim -- --seed S --trace DIR writes recordings that raft-lite verify accepts", async () => {
  const parent = mkdtempSync(join(tmpdir(), "raft-lite-sim-"));
  try {
    const main = join(import.meta.dirname, "../../../sim/main.ts");
    const args = [main, "--seed", "4", "--trace", join(parent, "traces")];
    await run(process.execPath, args, { maxBuffer: 1 << 28 });
    const verdict = await verifyRecordings(await findRecordings([parent]));
    expect(verdict.accepted).toBe(true);
    expect(verdict.recordings.length).toBeGreaterThanOrEqual(3);
    await expect(run(process.execPath, args)).rejects.toMatchObject({
      code: 2,
      stderr: `sim: --trace: ${join(parent, "traces")} is not empty\n`,
    });
  } finally {
    rmSync(parent, { recursive: true });
  }
});

import * as fc from "fast-check";
import { expect } from "vitest";
import type { Cluster } from "../../support/process/cluster.ts";
import { test } from "../../support/process/sandbox-test.ts";
import { SEED } from "../../support/seed.ts";
import type { ClusterPlan } from "../../verification/fuzz/portable/fuzz.ts";
import { fuzz } from "../../verification/fuzz/portable/fuzz.ts";
import { socketTarget } from "../../verification/fuzz/socket-target.ts";

/**
 * Runs the fuzzer of test/verification/fuzz over raw sockets, to send bytes that `fetch` never would. For a longer run, set
 * FUZZ_RUNS=50 TEST_SEED=7.
 */
const runs = Number(process.env.FUZZ_RUNS ?? 1);
const path = process.env.FUZZ_PATH;

/** Long enough that a machine that stands still for a second or two causes no election. */
const UNDISTURBED = ["--election-timeout", "3000-3500"];

const clusters: fc.Arbitrary<ClusterPlan> = fc.constant({
  ...{ ids: ["A", "B", "C"], seed: 0 },
  ...{ secret: null, token: null },
});

test("no fuzzed request breaks a node process", { timeout: 3_600_000 }, async ({ sandbox }) => {
  let running: Cluster | null = null;
  let count = 0;
  const { failure } = await fuzz({
    ...{ seed: SEED, runs, path, clusters },
    stepsPerRun: 600,
    raw: true,
    shrinkMs: 120_000,
    open: async ({ ids, secret, token }) => {
      // Stop the previous cluster first, because all nodes share two CPU cores.
      for (const node of running?.nodes ?? []) await node.kill();
      running = await sandbox.cluster(ids.join(""), UNDISTURBED, sandbox.folder(`run-${++count}`));
      running.start();
      await running.leader();
      return socketTarget({ ids, ports: running.nodes.map(({ port }) => port), secret, token });
    },
  });
  expect(failure).toBeNull();
});

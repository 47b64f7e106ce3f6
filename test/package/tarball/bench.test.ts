import { readFileSync } from "node:fs";
import { join } from "node:path";
import { expect } from "vitest";
import type { Results } from "../../../bench/support/results.ts";
import { CHECKOUT, NODE, test } from "../../support/process/sandbox-test.ts";

// This test runs only on Linux, because the benchmark reads /proc.
test.skipIf(process.platform !== "linux")(
  "the benchmark installs the package, and runs its workloads on loopback with and without added latency",
  async ({ sandbox }) => {
    const parts =
      "speed,library,transactions,watchers,locks,uncontended,burst,list,large-put,join,start,distance,gaps";
    const flags = [
      "--quick",
      "--only",
      parts,
      "--beside",
      "none",
      "--seconds",
      "0.1",
      "--json",
      "results.json",
    ];
    // Use a long election timeout, because an election on a busy machine would fail a benchmark round.
    const variables = [
      "RAFT_ELECTION_TIMEOUT=2500-3500",
      `TMPDIR=${sandbox.directory}`,
      `XDG_CACHE_HOME=${sandbox.folder("cache")}`,
    ];
    const bench = sandbox.run("bench", "env", [
      ...variables,
      NODE,
      join(CHECKOUT, "bench/main.ts"),
      ...flags,
    ]);
    expect((await bench.ended(380_000)).code, bench.stderr).toBe(0);
    expect(bench.stderr).toContain("packing and installing");
    const { loads } = JSON.parse(readFileSync(join(sandbox.directory, "results.json"), "utf8")) as Results;
    for (const load of [
      "put",
      "lone put",
      "read",
      "library put",
      "library get",
      "library batch",
      "transaction",
      "batch",
      "watchers",
      "polling watchers",
      "lock",
      "uncontended lock",
      "list",
      "large put",
    ] as const)
      expect(loads[load]?.["Raft Lite"]?.serversUs?.median, load).toBeGreaterThan(0);
    expect(loads["burst of gets"]?.["Raft Lite"]?.burstMs?.median).toBeGreaterThan(0);
    expect(loads.join?.["Raft Lite"]?.joinMs?.median).toBeGreaterThan(0);
    expect(loads.start?.["Raft Lite"]?.firstWriteCpuMs?.median).toBeGreaterThan(0);
    // The followers of a frozen leader wait for their election timeout.
    for (const figure of ["gapMs", "putGapMs", "getGapMs"] as const)
      expect(loads["frozen leader"]?.["Raft Lite"]?.[figure]?.median, figure).toBeGreaterThan(2000);
    expect(loads["distant put"]?.["Raft Lite"]?.p50Ms?.median).toBeGreaterThan(19);
    expect(loads["distant put at a follower"]?.["Raft Lite"]?.p50Ms?.median).toBeGreaterThan(38);
  },
  400_000,
);

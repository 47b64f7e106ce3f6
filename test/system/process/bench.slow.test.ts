import { readFileSync } from "node:fs";
import { join } from "node:path";
import { expect } from "vitest";
import type { Results } from "../../../bench/results.ts";
import { CHECKOUT, PINNED_NODE, test } from "../../support/process/sandbox-test.ts";

const MAIN = join(CHECKOUT, "bench/main.ts");

// The benchmark reads /proc.
test.skipIf(process.platform !== "linux")(
  "the benchmark runs without etcd and Consul, beside the floor and through the relays",
  async ({ sandbox }) => {
    const args = [MAIN, "--quick", "--only", "speed,distance", "--seconds", "0.1", "--json", "results.json"];
    // The benchmark ends at an election under load. A busy machine must not cause one.
    const variables = [
      "RAFT_ELECTION_TIMEOUT=2500-3500",
      `PATH=${sandbox.folder("empty")}`,
      `TMPDIR=${sandbox.directory}`,
    ];
    const bench = sandbox.run("bench", "env", [...variables, PINNED_NODE, ...args]);
    expect((await bench.ended(280_000)).code).toBe(0);
    expect(bench.stderr).toMatch(/etcd is not installed.*consul is not installed/s);
    const { speed, distance } = JSON.parse(
      readFileSync(join(sandbox.directory, "results.json"), "utf8"),
    ) as Results;
    expect(speed.map(({ systems }) => Object.keys(systems).join())).toEqual([
      "Raft Lite,floor",
      "Raft Lite,floor",
      "Raft Lite",
      "Raft Lite",
    ]);
    for (const { systems } of [...speed, ...distance!.rows]) {
      for (const { failed } of Object.values(systems)) expect(failed).toBe(0);
    }
    const [put, , atFollower] = distance!.rows.map(({ systems }) => systems["Raft Lite"]!.p50Ms.median);
    expect(put).toBeGreaterThan(19);
    expect(atFollower).toBeGreaterThan(38);
  },
  300_000,
);

test.for([
  ["--only", "sped", "--only knows speed"],
  ["--beside", "zookeeper", "--beside knows etcd"],
  ["--with", "no-such-thing", "is no commit and no folder"],
] as const)("the benchmark refuses %s %s", async ([flag, value, problem], { sandbox }) => {
  const bench = sandbox.run("bench", PINNED_NODE, [MAIN, flag, value]);
  expect((await bench.ended()).code).toBe(2);
  expect(bench.stderr).toContain(problem);
});

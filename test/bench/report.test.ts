import { copyFileSync, mkdirSync, mkdtempSync, readFileSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { expect, onTestFinished, test } from "vitest";
import { writeDocuments } from "../../bench/documents.ts";
import { spread } from "../../bench/figures.ts";
import { judge } from "../../bench/goals.ts";
import { plotOf } from "../../bench/plot.ts";
import { httpRequestsOf, PUT, READ, TRANSACTION } from "../../bench/requests.ts";
import type { Results, SpeedFigures, SpeedRow } from "../../bench/results.ts";
import { summaryOf } from "../../bench/summary.ts";
import { markdownTable, tablesOf } from "../../bench/tables.ts";
import { removeTemporary } from "../support/machine.ts";

const one = (value: number) => spread([value]);

function figures(perSecond: number, p50Ms: number, serversUs: number, failed = 0): SpeedFigures {
  const times = { serversUs: one(serversUs), leaderUs: one(serversUs / 2), clientUs: one(15) };
  return { perSecond: one(perSecond), p50Ms: one(p50Ms), p99Ms: one(3 * p50Ms), ...times, failed };
}

function distant(workload: SpeedRow["workload"], at: SpeedRow["at"], p50Ms: number): SpeedRow {
  return { workload, at, clients: 16, systems: { "Raft Lite": figures(600, p50Ms, 900) } };
}

const RESULTS: Results = {
  date: "2026-01-02T03:04:05Z",
  machine: { node: "v24.0.0", system: "Linux", processors: "2 × CPU", loadBefore: 0, loadAfter: 1 },
  systems: [
    { name: "Raft Lite", version: null },
    { name: "etcd", version: "3.4.16" },
    { name: "Consul", version: "1.7.3" },
    { name: "floor", version: null },
  ],
  settings: {
    quick: false,
    rounds: 5,
    roundMs: 1000,
    warmUpSeconds: { puts: 20, each: 4 },
    valueBytes: 256,
    keys: 10_000,
  },
  speed: [
    {
      workload: PUT,
      clients: 64,
      at: "leader",
      systems: {
        "Raft Lite": figures(10_000, 5, 100),
        etcd: figures(8000, 8, 250),
        Consul: figures(4000, 15, 400, 7),
        floor: figures(40_000, 1, 30),
      },
    },
  ],
  distance: {
    roundTripMs: 20,
    echoMs: 20.4,
    rows: [distant(PUT, "leader", 26), distant(READ, "leader", 27), distant(PUT, "follower", 50)],
  },
  gaps: [],
  starts: [
    { system: "Raft Lite", firstWriteMs: one(700), coldPutUs: one(300) },
    { system: "etcd", firstWriteMs: one(500), coldPutUs: one(260) },
  ],
  memory: [],
  goals: [],
};

test("the tables compare the servers' time without the client's, and show failures and round trips", () => {
  const text = tablesOf(RESULTS).map(markdownTable).join("\n");
  expect(text).toContain("|  | etcd | 8,000 (8,000 … 8,000) | 8.00 / 24.0 | 250 | 2.50 | 125 | 15 |");
  expect(text).toContain("| Consul (**7 failed**) |");
  expect(text).toContain("| put at a follower, 16 clients | Raft Lite | 50.0 (50.0 … 50.0) | 2.50 |");
  expect(text).not.toContain("Resident memory");
});

test("the goals are judged, and those that need etcd are left out without it", () => {
  const verdicts = (results: Results) => judge(results).map(({ measured, met }) => [measured, met]);
  const roundTrips = [
    ["1.30 round trips", true],
    ["1.35 round trips", false],
    ["2.50 round trips", true],
  ];
  expect(verdicts(RESULTS)).toEqual([["2.50 ×", true], ["1.25 ×", false], ["15.00 ms", true], ...roundTrips]);
  const speed = [{ ...RESULTS.speed[0]!, systems: { "Raft Lite": figures(10_000, 5, 100) } }];
  expect(verdicts({ ...RESULTS, speed })).toEqual(roundTrips);
});

test("the summary marks the best product, whichever it is, and leaves out the floor", () => {
  const lines = summaryOf(RESULTS).split("\n");
  expect(lines[0]).toBe("| three nodes on 2 × CPU | Raft Lite | etcd 3.4.16 | Consul 1.7.3 |");
  expect(lines).toContain("| puts a second, 64 clients | **10,000** | 8,000 | 4,000 |");
  expect(lines).toContain("| from the start to the first write | 700 ms | **500 ms** |  |");
});

test("the plot has a bar for each figure that was measured", () => {
  const plot = plotOf({ ...RESULTS, speed: [], starts: [] });
  expect(plot.match(/<g /g)).toHaveLength(1);
  expect([...plot.matchAll(/font-size="9">([^<]*)/g)].map(([, value]) => value)).toEqual(["26", "27", "50"]);
  expect(plotOf(RESULTS)).not.toMatch(/NaN|undefined/);
});

function copyOfPages(): string {
  const folder = mkdtempSync(join(tmpdir(), "raft-lite-"));
  onTestFinished(() => removeTemporary(folder));
  mkdirSync(join(folder, "docs"));
  for (const page of ["README.md", "docs/benchmarks.md"])
    copyFileSync(join(import.meta.dirname, "../..", page), join(folder, page));
  return folder;
}

test("a report replaces the figures of the real pages, and nothing around them", () => {
  const folder = copyOfPages();
  const read = (file: string) => readFileSync(join(folder, file), "utf8");
  const around = () =>
    ["README.md", "docs/benchmarks.md"].map((page) =>
      read(page).replace(/<!-- begin: npm run bench -->.*<!-- end: npm run bench -->/s, ""),
    );
  const before = around();
  writeDocuments(folder, { ...RESULTS, machine: { ...RESULTS.machine, processors: "an earlier run" } });
  writeDocuments(folder, RESULTS);
  expect(around()).toEqual(before);
  for (const file of ["README.md", "docs/benchmarks.md", "docs/performance.svg"]) {
    expect(read(file)).toContain("2 × CPU");
    expect(read(file)).toContain("Consul 1.7.3");
    expect(read(file)).not.toContain("an earlier run");
  }
});

test("a report changes nothing when a page has no place for it", () => {
  const folder = copyOfPages();
  writeFileSync(join(folder, "docs/benchmarks.md"), "# Benchmarks\n");
  expect(() => writeDocuments(folder, RESULTS)).toThrow("docs/benchmarks.md has no place");
  expect(readFileSync(join(folder, "README.md"), "utf8")).not.toContain("2 × CPU");
});

test("the requests that Consul shares ask for a consistent read, and fit its transactions", () => {
  expect(String(httpRequestsOf(READ)[0])).toMatch(/^GET \/v1\/kv\/\S+\?consistent /);
  const [head, body] = String(httpRequestsOf(TRANSACTION)[0]).split("\r\n\r\n");
  expect(head).toMatch(/^PUT \/v1\/txn /);
  expect(JSON.parse(body!)).toHaveLength(64);
});

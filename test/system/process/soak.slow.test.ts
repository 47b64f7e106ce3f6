import { spawnSync } from "node:child_process";
import { readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { expect } from "vitest";
import type { SoakRecord } from "../../../bench/soak/record.ts";
import { CHECKOUT, PINNED_NODE, test } from "../../support/process/sandbox-test.ts";
import { until } from "../../support/process/until.ts";

const SOAK = [join(CHECKOUT, "bench/main.ts"), "soak"];
const onLinux = test.runIf(process.platform === "linux");

const read = (file: string) => JSON.parse(readFileSync(file, "utf8")) as SoakRecord;

onLinux(
  "a run of seconds samples, restarts and checks; its record gives the verdict again",
  async ({ sandbox }) => {
    const [json, svg, again] = ["run.json", "run.svg", "again.svg"].map((name) =>
      join(sandbox.directory, name),
    );
    const flags = ["--minutes", "0.15", "--fault-seconds", "5", "--json", json!, "--svg", svg!];
    expect(await sandbox.run("soak", PINNED_NODE, [...SOAK, ...flags]).ended()).toMatchObject({ code: 0 });

    const record = read(json!);
    expect(record).toMatchObject({ isComplete: true, violations: [], faults: [{ signal: "SIGKILL" }] });
    // All keys after the restart, and at three nodes at the end.
    expect(record.checked.values).toBeGreaterThan(4 * 2000);
    expect(record.checked.locks).toBeGreaterThan(0);
    expect(record.samples.at(-1)!.nodes[0]!.heap!.resident).toBeGreaterThan(0);
    for (const size of ["resident", "descriptors", "database", "wal", "recording"] as const) {
      expect(record.samples.at(-1)!.nodes[0]![size], size).toBeGreaterThan(0);
    }

    writeFileSync(json!, JSON.stringify({ ...record, violations: ["a write is lost"] }));
    const redrawn = spawnSync(PINNED_NODE, [...SOAK, "--from", json!, "--svg", again!], { encoding: "utf8" });
    expect(redrawn).toMatchObject({ status: 1, stdout: expect.stringContaining("FAILED: a write is lost") });
    expect(readFileSync(again!, "utf8")).toBe(readFileSync(svg!, "utf8"));
  },
);

onLinux(
  "a run notices keys that vanish, and keeps its samples when it is interrupted",
  async ({ sandbox }) => {
    const json = join(sandbox.directory, "run.json");
    const soak = sandbox.run("soak", PINNED_NODE, [...SOAK, "--minutes", "1", "--json", json]);
    const [url] = await until("the address of a node", () => /http:[^;]+/.exec(soak.transcript()));
    await until("a lost write", async () => {
      await fetch(`${url}/v1/kv/keys/?recurse`, { method: "DELETE" });
      return read(json).violations.length > 0;
    });
    soak.signal("SIGTERM");
    expect(await soak.ended()).toMatchObject({ code: 1 });
    expect(read(json).isComplete).toBe(false);
    expect(read(json).violations[0]).toMatch(/^a write is lost: keys\/\S+ is absent/);
    expect(read(json).samples).not.toEqual([]);
  },
);

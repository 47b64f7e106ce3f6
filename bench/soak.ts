import { readFileSync, writeFileSync } from "node:fs";
import { rename, writeFile } from "node:fs/promises";
import { cpus } from "node:os";
import { RaftLiteCluster } from "./clusters.ts";
import { readFlags, refuse } from "./flags.ts";
import { plotOf } from "./soak/plot.ts";
import type { SoakRecord } from "./soak/record.ts";
import { emptyRecord, NODE_NAMES, STEADY } from "./soak/record.ts";
import { SoakRun } from "./soak/run.ts";
import { summaryOf } from "./soak/summary.ts";
import { verdictOf } from "./soak/verdict.ts";

/** A long run of three nodes under mixed load and restarts. It exits with 1 if something grew or was lost. Linux only. */

const USAGE = `npm run bench -- soak [flags]
  --minutes 45           the length of the run
  --rate 100             requests a second, without those of watchers and locks
  --fault-seconds 60     the time from one restart or pause to the next
  --json FILE            writes the samples, as the run goes
  --svg FILE             writes the plot
  --heap-snapshot FILE   after the run, writes the heap of the node that was never restarted
  --from FILE            runs nothing: gives the verdict and the plot of that JSON file`;

const flags = readFlags(USAGE, {
  minutes: 45,
  rate: 100,
  "fault-seconds": 60,
  json: "",
  svg: "",
  "heap-snapshot": "",
  from: "",
});

/** The file is replaced in one step, so it is whole whenever the run is killed. */
async function save(record: SoakRecord): Promise<void> {
  if (flags.json === "") return;
  await writeFile(`${flags.json}.new`, `${JSON.stringify(record)}\n`);
  await rename(`${flags.json}.new`, flags.json);
}

function read(file: string): SoakRecord {
  try {
    const record = JSON.parse(readFileSync(file, "utf8")) as SoakRecord;
    if (!Array.isArray(record.samples) || !Array.isArray(record.faults)) throw new Error("it has no samples");
    return record;
  } catch (error) {
    refuse(`${file} is no record of a long run: ${(error as Error).message}`, USAGE);
  }
}

async function measure(): Promise<SoakRecord> {
  const settings = { minutes: flags.minutes, rate: flags.rate, faultSeconds: flags["fault-seconds"] };
  const machine = `Node ${process.versions.node}, ${cpus().length} × ${cpus()[0]?.model}`;
  const record = emptyRecord(settings, new Date().toISOString(), machine);
  // A file that cannot be written must fail now, and not after the run.
  await save(record);
  if (flags.svg !== "") writeFileSync(flags.svg, "", { flag: "a" });

  await using cluster = new RaftLiteCluster("--import", import.meta.resolve("./soak/heap-probe.ts"));
  await cluster.start();
  console.error(
    `${NODE_NAMES[STEADY]} is at http://127.0.0.1:${cluster.port(STEADY)}; the data is in ${cluster.directory}`,
  );
  const run = new SoakRun(cluster, record);
  for (const signal of ["SIGINT", "SIGTERM"]) process.on(signal, () => run.interrupt());
  await run.run(() => save(record));
  await save(record);
  if (flags["heap-snapshot"] !== "" && record.isComplete) await run.saveHeapSnapshot(flags["heap-snapshot"]);
  return record;
}

const record = flags.from === "" ? await measure() : read(flags.from);
const verdict = verdictOf(record);
console.log(summaryOf(record, verdict));
if (flags.svg !== "") writeFileSync(flags.svg, plotOf(record));
process.exitCode = verdict.problems.length === 0 ? 0 : 1;

import { MEMBERS } from "../../test/support/edge/counted-groups.ts";
import type { ObjectCounts } from "../../test/support/edge/object-counts.ts";
import { openRecordsEdge, RecordGroup } from "../../test/support/edge/record-group.ts";
import type { Sandbox } from "../../test/support/process/sandbox.ts";
import { sum, whole } from "../support/figures.ts";
import type { Table } from "../support/tables.ts";
import type { Usage } from "./bill.ts";
import { billOf, freeTimesADay } from "./bill.ts";
import { usageOf } from "./usage.ts";

/** Measures the bill of well-used objects, both busy and mostly asleep. */

const STATES = [
  ["10 kB", 50, 0],
  ["200 kB", 1000, 0],
  ["1 MB", 1000, 800],
  ["7 MB", 1000, 6800],
] as const;
/** A prime, so that the samples fall on different points of the compaction cycle. */
const SAMPLES = 11;

/** `commands` must span several compaction cycles, because a wakeup reads more rows as the log grows. */
export async function wakeupsTable(
  sandbox: Sandbox,
  commands: number,
  progress: (line: string) => void,
): Promise<Table> {
  const edge = await openRecordsEdge(sandbox, true);
  const rows: string[][] = [];
  const step = Math.ceil(commands / SAMPLES);
  for (const [name, records, padding] of STATES) {
    progress(`wakeups: ${name}`);
    const group = new RecordGroup(edge, "Changed", records, padding);
    await group.fill();
    await group.use(1000);
    const [uses, wakes]: [ObjectCounts[], ObjectCounts[]] = [[], []];
    for (let sample = 0; sample < SAMPLES; sample++) {
      uses.push(await group.use(step));
      wakes.push(await group.wake());
    }
    const busy = { ...perCommand(uses, step), gbSeconds: 0 };
    const wake = perCommand(wakes, 1);
    // A single command usually misses snapshots and compaction, so add their average cost.
    const asleep = { ...wake, rowsWritten: wake.rowsWritten + busy.rowsWritten - MEMBERS.length };
    const most = Math.max(...wakes.map(({ rowsRead }) => rowsRead));
    rows.push([
      name,
      `${whole(wake.rowsRead)} / ${whole(most)}`,
      busy.rowsWritten.toFixed(2),
      ...[busy, asleep].map((usage) => `$${(1e6 * billOf(usage).listPrice).toFixed(2)}`),
      whole(freeTimesADay(asleep).times),
    ]);
  }
  await edge.stop();
  return {
    title: "Well-used objects, with list prices per million commands",
    head: [
      "State",
      "Rows read per wakeup: mean / most",
      "Rows written per command",
      "Busy, excluding duration",
      "Mostly asleep",
      "Free wakeups per day",
    ],
    rows,
  };
}

function perCommand(samples: readonly ObjectCounts[], commands: number): Usage {
  const usages = samples.map((counts) => usageOf(counts, 0, commands));
  const mean = (item: keyof Usage): number =>
    sum(usages.map((usage) => usage[item])) / samples.length / commands;
  return {
    workerRequests: 1,
    objectRequests: mean("objectRequests"),
    gbSeconds: mean("gbSeconds"),
    rowsRead: mean("rowsRead"),
    rowsWritten: mean("rowsWritten"),
  };
}

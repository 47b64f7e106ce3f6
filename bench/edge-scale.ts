import type { Sandbox } from "../test/support/process/sandbox.ts";
import { MEMBERS } from "../test/system/edge/support/counted-groups.ts";
import { ManyGroups } from "../test/system/edge/support/many-groups.ts";
import type { ObjectCounts } from "../test/system/edge/support/object-counts.ts";
import { usageOf } from "./edge-usage.ts";
import { whole } from "./figures.ts";
import { WeighedGroups } from "./group-memory.ts";
import type { Table } from "./tables.ts";

/** Thousands of groups in one runtime: what they cost while idle, and the memory of those that are not evicted. */

const IN_MEMORY = [15, 30, 60];

export async function scaleTable(
  sandbox: Sandbox,
  count: number,
  idleSeconds: number,
  progress: (line: string) => void,
): Promise<Table> {
  const weighed = await WeighedGroups.open(sandbox, false);
  const many = new ManyGroups(weighed.groups, count);
  const rows: Table["rows"][number][] = [];
  const step = async (name: string, work: () => Promise<ObjectCounts>) => {
    const startedAt = performance.now();
    const spent = await work().catch((error: unknown) => {
      progress(`the end of the Worker's log:\n${weighed.groups.edge.lines.slice(-40).join("\n")}`);
      throw error;
    });
    const usage = usageOf(spent, startedAt, 0);
    const figures = [usage.seconds, usage.objectRequests, spent.alarmsSet, usage.rowsRead, usage.rowsWritten];
    rows.push([name, ...figures.map(whole), ((await weighed.bytes()) / 1e6).toFixed(1)]);
    progress(rows.at(-1)!.join(" | "));
    return { ...usage, alarms: spent.alarmIsPending };
  };
  const first = Math.ceil(count / 20);
  await step(`the first ${whole(first)} groups are written`, () => many.write(many.names.slice(0, first)));
  await step(`the other ${whole(count - first)} are written`, () => many.write(many.names.slice(first)));
  const idle = await step("all are idle", () => many.idle(1000 * idleSeconds));
  await step("all are read back", () => many.readBack());
  const unknownNames = Math.ceil(count / 2);
  const unknown = await step(`${whole(unknownNames)} unknown names are read`, () =>
    many.readUnknown(unknownNames),
  );
  const weights: string[] = [];
  for (const awake of IN_MEMORY.filter((groups) => groups <= count)) {
    const bytes = await weighed.bytesOfIdleMember(many.names.slice(0, awake));
    weights.push(`${((bytes * MEMBERS.length * awake) / 1e6).toFixed(1)} MB for ${awake} groups`);
  }
  const withTables = (await weighed.groups.stopAndWeigh()).length;
  const isFree =
    idle.objectRequests + idle.rowsRead + idle.rowsWritten + idle.alarms + unknown.rowsWritten === 0;
  const holds = isFree && withTables === MEMBERS.length * count;
  if (!holds) process.exitCode = 1;
  return {
    title:
      `${whole(count)} groups${holds ? "" : ", NOT AS PROMISED"}: ${whole(withTables)} objects have tables, ` +
      `${idle.alarms} an alarm while idle. Groups in memory add ${weights.join(", ")}`,
    head: [
      "step",
      "seconds",
      "calls",
      "alarms set",
      "rows read",
      "rows written",
      "memory after eviction, MB",
    ],
    rows,
  };
}

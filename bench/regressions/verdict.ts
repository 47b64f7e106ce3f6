import { whole } from "../support/figures.ts";
import { markdownRow } from "../support/tables.ts";

/** A count that grows by more than this factor is a regression. */
export const MAX_RATIO = 1.25;

/**
 * The counts that are the same in every run. A value below `floor` is compared as if it were `floor`, because one more sync
 * or row could double it.
 */
const COLUMNS = {
  timeMs: { title: "Time (ms)", unit: 1, floor: 1.5 },
  neighborMs: { title: "Slowest other call (ms)", unit: 1, floor: 1.5 },
  awakeMs: { title: "Awake (ms)", unit: 1, floor: 1.5 },
  calls: { title: "Calls (thousands)", unit: 1000, floor: 1000 },
  bytesWritten: { title: "Written (kB)", unit: 1000, floor: 4000 },
  bytesSent: { title: "Sent (kB)", unit: 1000, floor: 4000 },
  rowsRead: { title: "Rows read", unit: 1, floor: 40 },
  rowsWritten: { title: "Rows written", unit: 1, floor: 40 },
};

type Count = keyof typeof COLUMNS;

export type Counts = { readonly [Name in Count]?: number };

export interface Figures extends Counts {
  readonly cpuMs: number;
}

const COUNTS = Object.keys(COLUMNS) as Count[];

export const HEAD: readonly string[] = [
  "Program",
  ...COUNTS.map((count) => COLUMNS[count].title),
  "CPU (ms)",
  "Verdict",
];

/** Returns the table's row for one program. It shows the base's figure too wherever the two differ. */
export function compare(name: string, base: Figures, own: Figures): { row: string; isWorse: boolean } {
  const ratioOf = (count: Count): number => {
    const { floor } = COLUMNS[count];
    return Math.max(floor, own[count] ?? 0) / Math.max(floor, base[count] ?? 0);
  };
  const worse = COUNTS.filter((count) => ratioOf(count) > MAX_RATIO);
  const cells = COUNTS.map((count) => {
    const cell = change(base[count], own[count], COLUMNS[count].unit);
    return worse.includes(count) ? `**${cell}**` : cell;
  });
  const isWorse = worse.length > 0;
  const verdict = isWorse ? `WORSE ${Math.max(...worse.map(ratioOf)).toFixed(2)}×` : "ok";
  return { row: markdownRow([name, ...cells, change(base.cpuMs, own.cpuMs, 1), verdict]), isWorse };
}

function change(before: number | undefined, after: number | undefined, unit: number): string {
  const [from, to] = [before, after].map((value) => (value === undefined ? "–" : figure(value / unit)));
  return from === to ? `${to}` : `${from} → ${to}`;
}

function figure(value: number): string {
  return value < 10 ? String(Number(value.toFixed(1))) : whole(value);
}

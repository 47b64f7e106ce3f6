import { rangeText, whole } from "./figures.ts";
import { loadName } from "./requests.ts";
import type {
  Distance,
  GapRow,
  Goal,
  MemoryRow,
  Results,
  SpeedFigures,
  SpeedRow,
  StartRow,
  System,
} from "./results.ts";
import { OURS } from "./results.ts";

export interface Table {
  readonly title: string;
  readonly head: readonly string[];
  readonly rows: readonly (readonly (string | number)[])[];
}

export function tablesOf(results: Results): Table[] {
  const tables = [
    speedTable(results.speed),
    ...(results.distance === null ? [] : [distanceTable(results.distance)]),
    gapsTable(results.gaps),
    startsTable(results.starts),
    memoryTable(results.memory),
    goalsTable(results.goals),
  ];
  return tables.filter(({ rows }) => rows.length > 0);
}

/** As in "etcd 3.4.16", for each of the other products. */
export function versionsOf({ systems }: Results): string[] {
  return systems.flatMap(({ name, version }) => (version === null ? [] : `${name} ${version}`));
}

/** What was measured, and where. */
export function factsOf(results: Results): string {
  const { node, processors, system, loadBefore, loadAfter } = results.machine;
  const { quick, rounds, roundMs, warmUpSeconds, valueBytes, keys } = results.settings;
  return [
    `${quick ? "A quick run" : "Measured"} with ${[`Node ${node}`, ...versionsOf(results)].join(", ")} on ${processors}, ${system}.`,
    `The load average was ${loadBefore.toFixed(1)} before and ${loadAfter.toFixed(1)} after. Values have ${valueBytes} bytes, on ${whole(keys)} keys.`,
    `A load on loopback runs for ${rounds} × ${roundMs / 1000} s. Raft Lite warms up with ${warmUpSeconds.puts} s of puts, and ${warmUpSeconds.each} s of each load.`,
    "Figures are medians (least … greatest).",
  ].join("\n");
}

/** A line for each system of each load. The load is named in its first line. */
function linesOf(
  rows: readonly SpeedRow[],
  cells: (figures: SpeedFigures, row: SpeedRow) => string[],
): string[][] {
  return rows.flatMap((row) =>
    Object.entries(row.systems).map(([system, figures], position) => [
      position === 0 ? loadName(row) : "",
      withFailures(system, figures),
      ...cells(figures, row),
    ]),
  );
}

function withFailures(system: System, { failed }: SpeedFigures): string {
  return failed === 0 ? system : `${system} (**${whole(failed)} failed**)`;
}

function speedTable(speed: readonly SpeedRow[]): Table {
  return {
    title: "On loopback: rate, latency, and processor time of a request",
    head: [
      "load",
      "",
      "puts or reads a second",
      "p50 / p99, ms",
      "three servers, µs",
      "× Raft Lite",
      "of these the leader, µs",
      "client, µs",
    ],
    rows: linesOf(speed, ({ perSecond, p50Ms, p99Ms, serversUs, leaderUs, clientUs }, { systems }) => [
      rangeText(perSecond, whole),
      `${ms(p50Ms.median)} / ${ms(p99Ms.median)}`,
      whole(serversUs.median),
      (serversUs.median / systems[OURS]!.serversUs.median).toFixed(2),
      whole(leaderUs.median),
      whole(clientUs.median),
    ]),
  };
}

function distanceTable({ roundTripMs, echoMs, rows }: Distance): Table {
  return {
    title: `With a round trip of ${roundTripMs} ms between the members (an echo through the relay took ${ms(echoMs)} ms)`,
    head: ["load", "", "p50, ms", "in round trips", "p99, ms", "a second"],
    rows: linesOf(rows, ({ p50Ms, p99Ms, perSecond }) => [
      rangeText(p50Ms, ms),
      (p50Ms.median / roundTripMs).toFixed(2),
      ms(p99Ms.median),
      whole(perSecond.median),
    ]),
  };
}

function startsTable(starts: readonly StartRow[]): Table {
  return {
    title: "A cold start of three members",
    head: ["", "to the first write, ms", "a put in the first second of 64 clients: three servers, µs"],
    rows: starts.map(({ system, firstWriteMs, coldPutUs }) => [
      system,
      rangeText(firstWriteMs, whole),
      rangeText(coldPutUs, whole),
    ]),
  };
}

function gapsTable(gaps: readonly GapRow[]): Table {
  return {
    title: "Longest gap between acknowledged writes when the leader goes, ms",
    head: ["", "gap", "runs", "puts", "sent again", "never acknowledged"],
    rows: gaps.map(({ system, way, gapMs, runs, sent, retried, hung }) => [
      `${system}, ${way}`,
      rangeText(gapMs, whole),
      ...[runs, sent, retried, hung].map(String),
    ]),
  };
}

function memoryTable(memory: readonly MemoryRow[]): Table {
  const list = (mebibytes: readonly number[]) => mebibytes.map(whole).join(", ");
  return {
    title: "Resident memory, MiB: leader, followers",
    head: ["", "fresh", "after", "at most"],
    rows: memory.map(({ system, puts, keys, putsPerWrite, freshMiB, afterMiB, mostMiB }) => [
      `${system}: ${whole(puts)} puts on ${whole(keys)} keys, ${putsPerWrite} a write`,
      list(freshMiB),
      list(afterMiB),
      list(mostMiB),
    ]),
  };
}

function goalsTable(goals: readonly Goal[]): Table {
  return {
    title: "Goals",
    head: ["", "measured", "wanted", ""],
    rows: goals.map(({ name, measured, wanted, met }) => [name, measured, wanted, met ? "met" : "NOT MET"]),
  };
}

export function ms(value: number): string {
  return value < 10 ? value.toFixed(2) : value.toFixed(1);
}

export function printTable(table: Table): void {
  console.log(`${markdownTable(table)}\n`);
}

export function markdownTable({ title, head, rows }: Table): string {
  return `**${title}**\n\n${[markdownHead(head), ...rows.map(markdownRow)].join("\n")}`;
}

export function markdownHead(names: readonly string[]): string {
  return `${markdownRow(names)}\n${markdownRow(names.map(() => "---"))}`;
}

export function markdownRow(cells: readonly (string | number)[]): string {
  return `| ${cells.join(" | ")} |`;
}

import { whole } from "./figures.ts";
import { rowOf } from "./goals.ts";
import { PUT } from "./requests.ts";
import type { Results, System } from "./results.ts";
import { OURS } from "./results.ts";
import { markdownHead, markdownRow, ms } from "./tables.ts";

interface Headline {
  readonly name: string;
  readonly unit: "ms" | "µs" | "MiB" | "";
  readonly isRate?: true;
  /** undefined: it was not measured. */
  readonly of: (system: System) => number | undefined;
}

function headlinesOf({ speed, distance, gaps, starts, memory }: Results): Headline[] {
  const puts = rowOf(speed, { workload: PUT, clients: 64, at: "leader" })?.systems;
  const distant = rowOf(distance?.rows ?? [], { workload: PUT, clients: 16, at: "leader" })?.systems;
  const own = <Row extends { system: System }>(rows: readonly Row[], name: System) =>
    rows.find(({ system }) => system === name);
  const gap = (how: string) => (name: System) =>
    own(
      gaps.filter(({ way }) => way === how),
      name,
    )?.gapMs.median;
  return [
    {
      name: "puts a second, 64 clients",
      unit: "",
      isRate: true,
      of: (name) => puts?.[name]?.perSecond.median,
    },
    { name: "their p99", unit: "ms", of: (name) => puts?.[name]?.p99Ms.median },
    { name: "the servers' processor time for one", unit: "µs", of: (name) => puts?.[name]?.serversUs.median },
    { name: "the same after a cold start", unit: "µs", of: (name) => own(starts, name)?.coldPutUs.median },
    {
      name: `a put, with ${distance?.roundTripMs} ms between the nodes`,
      unit: "ms",
      of: (name) => distant?.[name]?.p50Ms.median,
    },
    { name: "no writes after kill -9 of the leader", unit: "ms", of: gap("kill -9") },
    { name: "no writes during a hand-over (SIGTERM)", unit: "ms", of: gap("clean stop") },
    {
      name: "from the start to the first write",
      unit: "ms",
      of: (name) => own(starts, name)?.firstWriteMs.median,
    },
    { name: "memory of a fresh leader", unit: "MiB", of: (name) => own(memory, name)?.freshMiB[0] },
  ];
}

/** The README's table: Raft Lite and the other products, with the best figure of each line in bold. */
export function summaryOf(results: Results): string {
  const products = results.systems.filter(({ name, version }) => name === OURS || version !== null);
  const lines = headlinesOf(results).flatMap(({ name, unit, isRate, of }) => {
    if (of(OURS) === undefined) return [];
    const values = products.map((product) => of(product.name));
    const best = (isRate ? Math.max : Math.min)(...values.filter((value) => value !== undefined));
    const cells = values.map((value) => {
      if (value === undefined) return "";
      const text = `${value < 10 ? ms(value) : whole(value)} ${unit}`.trim();
      return value === best ? `**${text}**` : text;
    });
    return markdownRow([name, ...cells]);
  });
  const names = products.map(({ name, version }) => (version === null ? name : `${name} ${version}`));
  return [markdownHead([`three nodes on ${results.machine.processors}`, ...names]), ...lines].join("\n");
}

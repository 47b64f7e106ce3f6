import type { Spread } from "./figures.ts";
import type { Results, SpeedRow, System } from "./results.ts";
import { CONSUL, ETCD, FLOOR, OURS } from "./results.ts";
import { FAINT, INK, round, text, xml } from "./svg.ts";
import { versionsOf } from "./tables.ts";

/** Results as an SVG picture: a small chart for each figure. */

const COLOURS: Readonly<Record<System, string>> = {
  [OURS]: "#1a6fb5",
  [ETCD]: "#c8641b",
  [CONSUL]: "#8a4f9e",
  [FLOOR]: "#a5a5a5",
};
const OTHER_CHECKOUT = "#8dbbe0";

const PANEL_WIDTH = 330;
const PANEL_HEIGHT = 240;
/** The plot within its panel. */
const LEFT = 14;
const RIGHT = PANEL_WIDTH - 14;
const TOP = 42;
const BOTTOM = PANEL_HEIGHT - 42;
/** On average, with some space. */
const LETTER_WIDTH = 7;
const COLUMNS = 3;
const HEAD_HEIGHT = 64;

interface Bar {
  readonly system: System;
  readonly label: string;
  readonly value: Spread;
}

type Figure = "perSecond" | "p50Ms" | "p99Ms" | "serversUs";

interface Panel {
  readonly title: string;
  readonly bars: readonly Bar[];
}

export function plotOf(results: Results): string {
  const panels = panelsOf(results);
  const rows = Math.ceil(panels.length / COLUMNS);
  const width = COLUMNS * PANEL_WIDTH;
  const height = HEAD_HEIGHT + rows * PANEL_HEIGHT + 10;
  const body = panels.map((panel, position) => {
    const x = (position % COLUMNS) * PANEL_WIDTH;
    const y = HEAD_HEIGHT + Math.floor(position / COLUMNS) * PANEL_HEIGHT;
    return `<g transform="translate(${x} ${y})">${draw(panel)}</g>`;
  });
  return [
    `<svg xmlns="http://www.w3.org/2000/svg" viewBox="0 0 ${width} ${height}" width="${width}" height="${height}"`,
    ` font-family="system-ui, 'DejaVu Sans', sans-serif" font-size="11" fill="${INK}">`,
    "<title>Raft Lite beside others: rates, processor time, latency, gaps, start and memory</title>",
    `<rect width="${width}" height="${height}" fill="white"/>`,
    head(results),
    ...body,
    "</svg>\n",
  ].join("\n");
}

function panelsOf({ speed, distance, gaps, starts, memory }: Results): Panel[] {
  const busy = speed.filter(({ clients, workload }) => clients > 1 && workload.putsPerWrite === 1);
  const batches = speed.filter(({ workload }) => workload.putsPerWrite > 1);
  const exactly = (value: number): Spread => ({ median: value, min: value, max: value });
  const panels: Panel[] = [
    { title: "Requests a second, 64 clients ↑", bars: barsOf(busy, "perSecond") },
    { title: "Servers' processor time, 64 clients, µs ↓", bars: barsOf(busy, "serversUs") },
    { title: "p99, 64 clients, ms ↓", bars: barsOf(busy, "p99Ms") },
    {
      title: "p50, one client, ms ↓",
      bars: barsOf(
        speed.filter(({ clients }) => clients === 1),
        "p50Ms",
      ),
    },
    { title: "Puts a second, many in a request ↑", bars: barsOf(batches, "perSecond") },
    {
      title: `p50, members ${distance?.roundTripMs} ms apart, ms ↓`,
      bars: barsOf(distance?.rows ?? [], "p50Ms"),
    },
    {
      title: "Gap when the leader goes, ms ↓",
      bars: gaps.map(({ system, way, gapMs }) => ({ system, label: way, value: gapMs })),
    },
    {
      title: "Cold start ↓",
      bars: starts.flatMap(({ system, firstWriteMs, coldPutUs }) => [
        { system, label: "first write, ms", value: firstWriteMs },
        { system, label: "a cold put, µs", value: coldPutUs },
      ]),
    },
    {
      title: "Memory of the largest member, MiB ↓",
      bars: memory.flatMap(({ system, puts, freshMiB, afterMiB }) => [
        { system, label: "fresh", value: exactly(Math.max(...freshMiB)) },
        { system, label: `after ${short(puts)} puts`, value: exactly(Math.max(...afterMiB)) },
      ]),
    },
  ];
  return panels.filter(({ bars }) => bars.length > 0);
}

function barsOf(rows: readonly SpeedRow[], figure: Figure): Bar[] {
  return rows.flatMap(({ workload, at, systems }) => {
    const label = workload.name + { leader: "", follower: " at a follower", all: " at all members" }[at];
    return Object.entries(systems).map(([system, figures]) => ({ system, label, value: figures[figure] }));
  });
}

function colourOf(system: System): string {
  return COLOURS[system] ?? OTHER_CHECKOUT;
}

function head(results: Results): string {
  const { date, machine, settings, systems } = results;
  const facts = [
    date.slice(0, 10),
    `Node ${machine.node}`,
    ...versionsOf(results),
    machine.processors,
    `load average ${machine.loadBefore.toFixed(1)} … ${machine.loadAfter.toFixed(1)}`,
    "↑ more is better, ↓ less is better",
  ];
  let x = COLUMNS * PANEL_WIDTH;
  const legend = systems.toReversed().map(({ name }) => {
    x -= 36 + name.length * LETTER_WIDTH;
    return `<rect x="${x}" y="16" width="12" height="12" fill="${colourOf(name)}"/>${text(x + 18, 26, "", name)}`;
  });
  return [
    `<text x="16" y="27" font-size="17" font-weight="600">Raft Lite: three nodes, ${settings.valueBytes}-byte values</text>`,
    `<text x="16" y="47" fill="#666">${xml(facts.join(" · "))}</text>`,
    ...legend,
  ].join("\n");
}

/** A bar for each figure, with its median above it, and the range of the rounds as a line. */
function draw({ title, bars }: Panel): string {
  const labels = [...new Set(bars.map(({ label }) => label))];
  const largest = Math.max(...bars.map(({ value }) => value.max));
  const height = (value: number) => round((value / largest) * (BOTTOM - TOP));
  const step = (RIGHT - LEFT) / labels.length;
  const systemsAt = (at: string) => bars.filter(({ label }) => label === at).map(({ system }) => system);
  const width = Math.min(40, (0.9 * step) / (bars.length / labels.length + 0.5));
  const centre = (label: string) => LEFT + step * (labels.indexOf(label) + 0.5);
  const parts = [
    text(LEFT, TOP - 20, 'font-size="13" font-weight="600"', title),
    `<line x1="${LEFT}" x2="${RIGHT}" y1="${BOTTOM}" y2="${BOTTOM}" stroke="${FAINT}"/>`,
  ];
  for (const label of labels) {
    const rows = label.length * LETTER_WIDTH > step ? splitLabel(label) : [label];
    rows.forEach((row, at) => {
      parts.push(text(centre(label), BOTTOM + 16 + 13 * at, 'text-anchor="middle"', row));
    });
  }
  for (const { system, label, value } of bars) {
    const systems = systemsAt(label);
    const x = round(centre(label) + (systems.indexOf(system) - (systems.length - 1) / 2) * width);
    const [low, middle, high] = [value.min, value.median, value.max].map((one) => BOTTOM - height(one));
    parts.push(
      `<rect x="${round(x - width / 2 + 1)}" y="${middle}" width="${round(width - 2)}" height="${height(value.median)}" fill="${colourOf(system)}"/>`,
      `<line x1="${x}" x2="${x}" y1="${low}" y2="${high}" stroke="${INK}" stroke-opacity="0.45"/>`,
      text(x, high! - 4, 'text-anchor="middle" font-size="9"', short(value.median)),
    );
  }
  return parts.join("");
}

function splitLabel(label: string): [string, string] {
  const at = label.lastIndexOf(" ", label.length * 0.6);
  return [label.slice(0, at), label.slice(at + 1)];
}

function short(value: number): string {
  if (value >= 1000) return `${Number((value / 1000).toFixed(value < 10_000 ? 1 : 0))}k`;
  return String(Number(value.toFixed(value < 1 ? 2 : value < 10 ? 1 : 0)));
}

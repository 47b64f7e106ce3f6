import type { Spread } from "./figures.ts";
import type { Results, SpeedFigures, SpeedRow, System } from "./results.ts";
import { FAINT, INK, round, text, xml } from "./svg.ts";

/** Results as an SVG picture: a small chart for each figure. */

const COLOURS: Readonly<Record<System, string>> = { "Raft Lite": "#1a6fb5", etcd: "#c8641b" };

const PANEL_WIDTH = 330;
const PANEL_HEIGHT = 270;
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

type Figure = "perSecond" | "p50Ms" | "p99Ms";

interface Panel {
  readonly title: string;
  readonly bars: readonly Bar[];
  /** What the labels count; "" where they are names. */
  readonly axis: string;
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
    "<title>Raft Lite and etcd: puts, reads, batches and gaps</title>",
    `<rect width="${width}" height="${height}" fill="white"/>`,
    head(results),
    ...body,
    "</svg>\n",
  ].join("\n");
}

function panelsOf({ speed, gaps }: Results): Panel[] {
  const panels: Panel[] = [];
  for (const [workload, title] of [
    ["put", "Puts"],
    ["read", "Linearizable reads"],
  ] as const) {
    const rows = speed.filter((row) => row.workload.name === workload && row.at === "leader");
    panels.push(
      byClients(`${title} a second`, rows, "perSecond"),
      byClients(`${title}, p50, ms`, rows, "p50Ms"),
      byClients(`${title}, p99, ms`, rows, "p99Ms"),
    );
  }
  const batches = speed.filter(({ workload }) => workload.putsPerWrite > 1);
  panels.push(byClients("Puts a second, in batches of 100", batches, "perSecond"));
  const others = speed.filter(
    ({ at, workload: { readPercent } }) => at === "all" || (readPercent > 0 && readPercent < 100),
  );
  const names = barsOf(others, "perSecond", ({ workload, at }) =>
    at === "all" ? `${workload.name}s at all nodes` : workload.name,
  );
  panels.push({ title: "64 clients, other loads, a second", bars: names, axis: "" });
  const bars = gaps.map(({ system, way, gapMs }) => ({ system, label: way, value: gapMs }));
  panels.push({ title: "Gap when the leader goes, ms", bars, axis: "" });
  return panels.filter(({ bars }) => bars.length > 0);
}

function byClients(title: string, rows: readonly SpeedRow[], figure: Figure): Panel {
  return { title, bars: barsOf(rows, figure, ({ clients }) => String(clients)), axis: "clients" };
}

function barsOf(rows: readonly SpeedRow[], figure: Figure, label: (row: SpeedRow) => string): Bar[] {
  return rows.flatMap((row) => {
    const systems = Object.entries(row.systems) as [System, SpeedFigures][];
    return systems.map(([system, figures]) => ({ system, label: label(row), value: figures[figure] }));
  });
}

function head({ date, machine, settings }: Results): string {
  const facts = [
    date.slice(0, 10),
    `Node ${machine.node}`,
    machine.etcd === null ? "no etcd" : `etcd ${machine.etcd}, JSON gateway`,
    machine.processors,
    `${settings.rounds} rounds of ${settings.roundMs / 1000} s in turn`,
    `load average ${machine.loadBefore.toFixed(1)} … ${machine.loadAfter.toFixed(1)}`,
  ];
  const legend = (Object.entries(COLOURS) as [System, string][])
    .filter(([system]) => system === "Raft Lite" || machine.etcd !== null)
    .map(
      ([system, colour], position) =>
        `<rect x="${760 + 110 * position}" y="16" width="12" height="12" fill="${colour}"/>` +
        `<text x="${778 + 110 * position}" y="26">${system}</text>`,
    );
  return [
    `<text x="16" y="27" font-size="17" font-weight="600">Raft Lite: three nodes, ${settings.valueBytes}-byte values</text>`,
    `<text x="16" y="47" fill="#666">${xml(facts.join(" · "))}</text>`,
    ...legend,
  ].join("\n");
}

/** A bar for each figure, with its median above it, and the range of the rounds as a line. */
function draw({ title, bars, axis }: Panel): string {
  const systems = [...new Set(bars.map(({ system }) => system))];
  const labels = [...new Set(bars.map(({ label }) => label))];
  const largest = Math.max(...bars.map(({ value }) => value.max));
  const height = (value: number) => round((value / largest) * (BOTTOM - TOP));
  const step = (RIGHT - LEFT) / labels.length;
  const width = Math.min(36, (0.8 * step) / systems.length);
  const centre = (label: string) => LEFT + step * (labels.indexOf(label) + 0.5);
  const parts = [
    text(LEFT, TOP - 20, 'font-size="13" font-weight="600"', title),
    `<line x1="${LEFT}" x2="${RIGHT}" y1="${BOTTOM}" y2="${BOTTOM}" stroke="${FAINT}"/>`,
    text((LEFT + RIGHT) / 2, BOTTOM + 32, `text-anchor="middle" fill="${FAINT}"`, axis),
  ];
  for (const label of labels) {
    const rows = label.length * LETTER_WIDTH > step ? splitLabel(label) : [label];
    rows.forEach((row, at) => {
      parts.push(text(centre(label), BOTTOM + 16 + 13 * at, 'text-anchor="middle"', row));
    });
  }
  for (const { system, label, value } of bars) {
    const x = round(centre(label) + (systems.indexOf(system) - (systems.length - 1) / 2) * width);
    const [low, middle, high] = [value.min, value.median, value.max].map((one) => BOTTOM - height(one));
    parts.push(
      `<rect x="${x - width / 2 + 1}" y="${middle}" width="${width - 2}" height="${height(value.median)}" fill="${COLOURS[system]}"/>`,
      `<line x1="${x}" x2="${x}" y1="${low}" y2="${high}" stroke="${INK}" stroke-opacity="0.45"/>`,
      text(x, high! - 4, 'text-anchor="middle" font-size="10"', short(value.median)),
    );
  }
  return parts.join("");
}

function splitLabel(label: string): [string, string] {
  const at = label.lastIndexOf(" ", label.length * 0.6);
  return [label.slice(0, at), label.slice(at + 1)];
}

function short(value: number): string {
  if (value >= 10_000) return `${Number((value / 1000).toFixed(value < 100_000 ? 1 : 0))}k`;
  return value < 10 ? String(Number(value.toFixed(2))) : Math.round(value).toLocaleString("en");
}

import { FAINT, INK, round, text } from "../svg.ts";
import type { Fault, NodeSample, Sample, SoakRecord } from "./record.ts";
import { NODE_NAMES, STEADY } from "./record.ts";

/** A long run as an SVG picture: charts over one axis of time, below a strip with the faults. */

const WIDTH = 990;
const LEFT = 56;
const RIGHT = WIDTH - 20;
const HEAD_HEIGHT = 124;
/** A chart's title and legend, and its labels of time. */
const ABOVE = 30;
const BELOW = 26;
const LETTER_WIDTH = 6.4;
const [BLUE, ORANGE, GREEN, PURPLE] = ["#1a6fb5", "#c8641b", "#2e8b57", "#8a5fb0"];
const STEADY_NAME = NODE_NAMES[STEADY]!;

const MARKS: Readonly<Record<Fault["signal"], readonly [label: string, shape: string]>> = {
  SIGKILL: ["kill -9", "m-3.5 -3.5l7 7m0 -7l-7 7"],
  SIGTERM: ["SIGTERM", "m-3.5 -3.5h7l-3.5 7z"],
  SIGSTOP: [`${STEADY_NAME} is paused`, "m-2 -4v8m4 0v-8"],
};
const ROLE_COLOURS: Readonly<Record<Fault["role"], string>> = { leader: "#c0262d", follower: "#666" };

interface Line {
  readonly label: string;
  readonly colour: string;
  readonly of: (sample: Sample) => number | null | undefined;
  /** Drawn lighter, behind the others. */
  readonly isFaint?: boolean;
}

interface Chart {
  readonly title: string;
  readonly height: number;
  readonly isLogarithmic?: boolean;
  readonly lines: readonly Line[];
}

type Scale = (value: number) => number;

function megabytes(node: number, of: (sample: NodeSample) => number | null | undefined): Line["of"] {
  return ({ nodes }) => {
    const bytes = nodes[node] && of(nodes[node]);
    return typeof bytes === "number" ? bytes / 1e6 : null;
  };
}

const CHARTS: readonly Chart[] = [
  {
    title: "Memory, MB",
    height: 170,
    lines: [
      ...NODE_NAMES.map((name, node) => ({
        label: `${name} resident`,
        colour: [BLUE, ORANGE, PURPLE][node]!,
        of: megabytes(node, (one) => one.resident),
        isFaint: node !== STEADY,
      })),
      {
        label: `${STEADY_NAME} heap with garbage`,
        colour: "#555",
        of: megabytes(STEADY, (one) => one.heap?.resident),
      },
      { label: `${STEADY_NAME} live heap`, colour: GREEN, of: megabytes(STEADY, (one) => one.heap?.live) },
    ],
  },
  {
    title: `Disk of ${STEADY_NAME}, MB`,
    height: 140,
    lines: [
      { label: "database file", colour: BLUE, of: megabytes(STEADY, (one) => one.database) },
      { label: "in use", colour: GREEN, of: megabytes(STEADY, (one) => one.metrics?.used) },
      { label: "write-ahead log", colour: ORANGE, of: megabytes(STEADY, (one) => one.wal) },
      { label: "recording, up to 64 MB", colour: PURPLE, of: megabytes(STEADY, (one) => one.recording) },
    ],
  },
  {
    title: "p99, ms",
    height: 140,
    isLogarithmic: true,
    lines: [
      { label: "linearizable reads", colour: ORANGE, of: (sample) => sample.readP99Ms },
      { label: "puts", colour: BLUE, of: (sample) => sample.putP99Ms },
    ],
  },
  {
    title: "Counts",
    height: 80,
    lines: [
      { label: `descriptors of ${STEADY_NAME}`, colour: BLUE, of: ({ nodes }) => nodes[STEADY]?.descriptors },
      { label: "failed requests in a sample", colour: ORANGE, of: (sample) => sample.failed, isFaint: true },
    ],
  },
  {
    title: "The machine",
    height: 60,
    lines: [
      { label: "load average", colour: PURPLE, of: (sample) => sample.loadAverage },
      { label: "cores that this run takes", colour: GREEN, of: (sample) => sample.cores },
    ],
  },
];

export function plotOf(record: SoakRecord): string {
  const minutes = (record.samples.at(-1)?.seconds ?? 60) / 60;
  const x: Scale = (seconds) => round(LEFT + (seconds / 60 / minutes) * (RIGHT - LEFT));
  const faults = record.faults.filter(({ seconds }) => seconds <= 60 * minutes);
  let height = HEAD_HEIGHT;
  const charts = CHARTS.map((chart) => {
    const top = height + ABOVE;
    height = top + chart.height + BELOW;
    const parts = [grid(chart, minutes, faults, x), draw(chart, record.samples, x)];
    return `<g transform="translate(0 ${top})">${parts.join("\n")}</g>`;
  });
  height += 16;
  return [
    `<svg xmlns="http://www.w3.org/2000/svg" viewBox="0 0 ${WIDTH} ${height}" width="${WIDTH}" height="${height}"`,
    ` font-family="system-ui, 'DejaVu Sans', sans-serif" font-size="11" fill="${INK}">`,
    "<title>A long run of Raft Lite: memory, disk and p99 over time</title>",
    `<rect width="${WIDTH}" height="${height}" fill="white"/>`,
    head(record, minutes),
    strip(record.samples, faults, x),
    ...charts,
    text((LEFT + RIGHT) / 2, height - 10, 'text-anchor="middle" fill="#666"', "minutes"),
    "</svg>\n",
  ].join("\n");
}

function head({ date, machine, settings }: SoakRecord, minutes: number): string {
  const title = `Raft Lite: three nodes for ${Number(minutes.toFixed(1))} minutes`;
  const load = `${settings.rate} requests a second, watchers and locks`;
  const facts = [date.slice(0, 10), machine, load, `${STEADY_NAME} is never restarted`];
  return (
    text(16, 27, 'font-size="17" font-weight="600"', title) + text(16, 47, 'fill="#666"', facts.join(" · "))
  );
}

/** The faults, and a bar for the times when the steady node leads. */
function strip(samples: readonly Sample[], faults: readonly Fault[], x: Scale): string {
  const mark = (at: number, y: number, signal: Fault["signal"], colour: string) =>
    `<path d="M${at} ${y}${MARKS[signal][1]}" fill="none" stroke="${colour}" stroke-width="1.4"/>`;
  const signals = Object.keys(MARKS) as Fault["signal"][];
  const leads = path(samples, ({ nodes }) => (nodes[STEADY]?.metrics?.isLeader ? 116 : null), x);
  return [
    text(LEFT, 80, 'font-size="13" font-weight="600"', "Faults"),
    legend(80, [
      ...signals.map((signal) => [MARKS[signal][0], (at: number) => mark(at + 9, 76, signal, INK)] as const),
      ...Object.entries(ROLE_COLOURS).map(([role, colour]) => [`of a ${role}`, swatch(76, colour)] as const),
      [`${STEADY_NAME} leads`, swatch(76, BLUE)],
    ]),
    ...faults.map(
      ({ seconds, signal, role }) =>
        `<g class="fault">${mark(x(seconds), 100, signal, ROLE_COLOURS[role])}</g>`,
    ),
    `<path d="${leads}" fill="none" stroke="${BLUE}" stroke-width="5"/>`,
  ].join("\n");
}

function swatch(y: number, colour: string, opacity = 1): (at: number) => string {
  return (at) => `<path d="M${at} ${y}h14" stroke="${colour}" stroke-opacity="${opacity}" stroke-width="3"/>`;
}

/** Ends at the right edge of the charts. */
function legend(
  y: number,
  items: readonly (readonly [label: string, sign: (at: number) => string])[],
): string {
  let at = RIGHT;
  const parts = items.toReversed().map(([label, sign]) => {
    at = round(at - 32 - label.length * LETTER_WIDTH);
    return sign(at) + text(at + 19, y, "", label);
  });
  return parts.join("");
}

/** The axis of time, and a vertical line for each fault. */
function grid({ height }: Chart, minutes: number, faults: readonly Fault[], x: Scale): string {
  const labels = steps(minutes, 10)
    .filter((minute) => minute <= minutes * 1.001)
    .map((minute) => text(x(60 * minute), height + 15, 'text-anchor="middle" fill="#666"', String(minute)));
  const lines = faults.map(
    ({ seconds, role }) =>
      `<path d="M${x(seconds)} 0v${height}" stroke="${ROLE_COLOURS[role]}" stroke-opacity="0.14"/>`,
  );
  return [...labels, ...lines].join("");
}

function draw({ title, height, lines, isLogarithmic }: Chart, samples: readonly Sample[], x: Scale): string {
  const values = lines.flatMap(({ of }) => samples.flatMap((sample) => of(sample) ?? []));
  const largest = values.reduce((most, value) => Math.max(most, value), 1);
  const ticks = isLogarithmic ? powersOfTen(largest) : steps(largest, height / 30);
  const place: Scale = isLogarithmic ? (value) => Math.log10(Math.max(1, value)) : (value) => value;
  const y: Scale = (value) => round(height * (1 - place(value) / place(ticks.at(-1)!)));
  const opacity = ({ isFaint }: Line) => (isFaint ? 0.45 : 1);
  return [
    text(LEFT, -10, 'font-size="13" font-weight="600"', title),
    legend(
      -10,
      lines.map((line) => [line.label, swatch(-14, line.colour, opacity(line))]),
    ),
    ...ticks.map(
      (tick, at) =>
        `<path d="M${LEFT} ${y(tick)}H${RIGHT}" stroke="${at === 0 ? FAINT : "#e6e6e6"}"/>` +
        text(LEFT - 6, y(tick) + 4, 'text-anchor="end" fill="#666"', tick.toLocaleString("en")),
    ),
    ...lines
      .toSorted((a, b) => opacity(a) - opacity(b))
      .map((line) => {
        const points = path(samples, line.of, x, y);
        const stroke = `stroke="${line.colour}" stroke-opacity="${opacity(line)}" stroke-width="1.3"`;
        return `<path aria-label="${line.label}" d="${points}" fill="none" ${stroke} stroke-linejoin="round"/>`;
      }),
  ].join("\n");
}

/** A line with a gap at each sample that has no value. */
function path(samples: readonly Sample[], of: Line["of"], x: Scale, y: Scale = (value) => value): string {
  let isDrawing = false;
  const points = samples.map((sample) => {
    const value = of(sample);
    const command = isDrawing ? "L" : "M";
    isDrawing = typeof value === "number";
    return isDrawing ? `${command}${x(sample.seconds)} ${y(value!)}` : "";
  });
  return points.join("");
}

/** Round numbers from 0 to at least `largest`, in at most `most` steps. */
function steps(largest: number, most: number): number[] {
  const power = 10 ** Math.floor(Math.log10(largest / most));
  const step = [1, 2, 5, 10].map((times) => times * power).find((one) => one * most >= largest) ?? 10 * power;
  return Array.from({ length: Math.ceil(largest / step) + 1 }, (_, at) => Number((at * step).toPrecision(6)));
}

function powersOfTen(largest: number): number[] {
  return Array.from({ length: Math.max(1, Math.ceil(Math.log10(largest))) + 1 }, (_, power) => 10 ** power);
}

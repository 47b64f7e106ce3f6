import type { NodeResult } from "../cluster/result.ts";
import type { RolePhase } from "../evidence/journal.ts";
import { escapeHtml, shortened } from "../evidence/words.ts";
import { IDS } from "../harness/harness.ts";

/** The web UI's colors. A term's color is a stripe, and the tint of a committed entry. */
const TERM_COLOURS = ["#54245e", "#1f6fd0", "#9a34b8", "#6f5b52", "#0b86b8", "#1b2f7a", "#b04bb3", "#5a5fe0"];
const GREY = "#535c70";
const INK = "#171c2b";
const ACCENT = "#3d46c4";
const AMBER = "#b87400";
const RED = "#b3261e";
const WIDTH = 880;
/** Each picture is drawn again at this width, because a scaled one would be unreadable on a phone. */
export const NARROW_WIDTH = 340;
const LEFT = 24;
const ROW = 42;
const BOX = 28;
const CHARACTER = 7;
const LOG_COLUMN = 95;
const MAX_TICKS = 10;
/** A candidate may last only a millisecond. */
const MIN_CANDIDATE_WIDTH = 8;

type BoxStyle = "solid" | "plain" | "tinted" | "dashed" | "down" | "silent";

const ROLE_STYLES: Record<RolePhase["state"], BoxStyle> = {
  Leader: "solid",
  Follower: "plain",
  Candidate: "dashed",
  Down: "down",
  Paused: "silent",
  "No answer": "silent",
};

/** Draws a timeline with a row for each node, which shows its role at each moment. */
export function timelinePicture(
  timeline: readonly RolePhase[],
  fromMs: number,
  toMs: number,
  ids: readonly string[] = IDS,
  {
    width: fullWidth = WIDTH,
    title,
  }: { readonly width?: number | undefined; readonly title?: string | undefined } = {},
): string {
  const spanMs = Math.max(1, toMs - fromMs);
  const xOf = (ms: number) =>
    Math.round(LEFT + (fullWidth - LEFT - 1) * Math.min(1, Math.max(0, (ms - fromMs) / spanMs)));
  const boxes = ids.flatMap((id, row) => {
    const phases = timeline.filter((phase) => phase.id === id);
    const walls = phases.flatMap(({ atMs, isCutOff }, at) => {
      const width = isCutOff ? xOf(phases[at + 1]?.atMs ?? toMs) - xOf(atMs) : 0;
      return width > 0
        ? `<rect x="${xOf(atMs)}" y="${row * ROW + BOX + 4}" width="${width}" height="4" fill="${AMBER}"/>`
        : [];
    });
    // A role continues when a poll confirms it, or a partition begins or ends.
    const roles = phases.filter(
      ({ state, term }, at) => state !== phases[at - 1]?.state || term !== phases[at - 1]?.term,
    );
    const drawn = roles.flatMap(({ atMs, state, term }, at) => {
      const endMs = roles[at + 1]?.atMs ?? toMs;
      const isBrief = state === "Candidate" && atMs >= fromMs && atMs < toMs;
      const width = Math.max(xOf(endMs) - xOf(atMs), isBrief ? MIN_CANDIDATE_WIDTH : 0);
      const x = Math.max(LEFT, xOf(endMs) - width);
      if (width === 0) return [];
      const shownTerm = state === "Leader" || state === "Follower" || state === "Candidate" ? term : null;
      const names =
        shownTerm === null ? [state] : [`${state}, term ${term}`, `${state[0]} ${term}`, `${term}`];
      return { svg: box(x, row, width, shownTerm, ROLE_STYLES[state], names), isOnTop: isBrief };
    });
    return [...walls, ...drawn.sort((a, b) => Number(a.isOnTop) - Number(b.isOnTop)).map(({ svg }) => svg)];
  });
  const ticks = roundTicks(fromMs, toMs, Math.ceil((MAX_TICKS * fullWidth) / WIDTH)).map((ms) =>
    axisLabel(xOf(ms), `${ms / 1000} s`),
  );
  const caption = [
    ...(title === undefined ? [] : [title]),
    "Roles and terms over time.",
    "L: leader, F: follower, C: candidate (dashed).",
    ...(timeline.some(({ isCutOff, atMs }) => isCutOff && atMs < toMs)
      ? ["An amber bar marks an isolated node."]
      : []),
  ];
  return picture(caption, ids, [...boxes, ...ticks], fullWidth);
}

/**
 * Returns axis ticks at multiples of 1, 2 or 5 times a power of ten. The last tick leaves room for its label.
 * @internal for tests
 */
export function roundTicks(fromMs: number, toMs: number, count = MAX_TICKS): number[] {
  const minMs = Math.max(1, (toMs - fromMs) / count);
  const power = 10 ** Math.floor(Math.log10(minMs));
  const stepMs = power * [1, 2, 5, 10].find((factor) => factor * power >= minMs)!;
  const first = Math.ceil(fromMs / stepMs);
  const ticks = Array.from({ length: MAX_TICKS + 1 }, (_, at) => (first + at) * stepMs);
  return ticks.filter((ms) => ms <= toMs - (0.6 / count) * (toMs - fromMs));
}

/** Draws the newest entries of the nodes' logs, aligned by index. */
export function logsPicture(nodes: readonly NodeResult[], width = WIDTH): string {
  const columns = Math.floor((width - LEFT) / LOG_COLUMN);
  const end = Math.max(...nodes.map(({ log }) => (log?.at(-1)?.index ?? -1) + 1));
  const first = Math.max(0, end - columns);
  const column = Math.floor((width - LEFT) / columns);
  const boxes = nodes.flatMap(({ log }, row) =>
    (log ?? [])
      .filter(({ index }) => index >= first)
      .map(({ index, term, cmd, isCommitted }) =>
        box(LEFT + (index - first) * column, row, column - 6, term, isCommitted ? "tinted" : "dashed", [
          shortened(term === null ? cmd : `${term} · ${cmd.replace(/^SET /, "")}`, 11),
        ]),
      ),
  );
  const indexes = Array.from({ length: end - first }, (_, at) =>
    axisLabel(LEFT + at * column, `index ${first + at}`),
  );
  const caption = [
    "Final logs, with the term of each entry.",
    "A dashed entry is not reported as committed.",
  ];
  return picture(
    caption,
    nodes.map(({ id }) => id),
    [...boxes, ...indexes],
    width,
  );
}

/** Draws a box, labelled with the first of `names` that fits. */
function box(
  x: number,
  row: number,
  width: number,
  term: number | null,
  style: BoxStyle,
  names: readonly string[],
): string {
  const colour = (term && TERM_COLOURS[term % TERM_COLOURS.length]) || GREY;
  const name = names.find(({ length }) => length * CHARACTER + 4 <= width) ?? "";
  const margin = Math.min(8, (width - name.length * CHARACTER) / 2 + 1);
  const paint = {
    solid: `fill="${ACCENT}"`,
    plain: `fill="${GREY}" fill-opacity="0.16"`,
    tinted: `fill="${colour}" fill-opacity="0.16"`,
    dashed: `fill="#fff" stroke="${colour}" stroke-dasharray="4 3"`,
    down: `fill="${RED}" fill-opacity="0.2"`,
    silent: `fill="${AMBER}" fill-opacity="0.25"`,
  }[style];
  const place = `x="${x}" y="${row * ROW + 1}" height="${BOX}"`;
  const rect = `<rect ${place} width="${width}" rx="3" ${paint}><title>${escapeHtml(names[0] ?? "")}</title></rect>`;
  const stripe =
    term !== null && style !== "dashed"
      ? `<rect ${place} width="${Math.min(3, width)}" fill="${colour}"/>`
      : "";
  return rect + stripe + label(x + margin, row * ROW + 19, name, style === "solid" ? "#fff" : INK);
}

function axisLabel(x: number, text: string): string {
  const y = IDS.length * ROW;
  return `<path d="M${x} ${y - 3}v12" stroke="${GREY}"/>${label(x + 4, y + 8, text)}`;
}

function label(x: number, y: number, text: string, colour = GREY): string {
  return `<text x="${x}" y="${y}" fill="${colour}">${escapeHtml(text)}</text>`;
}

function picture(
  sentences: readonly string[],
  ids: readonly string[],
  parts: readonly string[],
  width: number,
): string {
  const caption = sentences.join(" ");
  const lines = caption.length * (CHARACTER - 0.5) <= width - LEFT ? [caption] : sentences;
  const top = IDS.length * ROW + 29;
  const texts = [
    ...ids.map((id, row) => label(0, row * ROW + 19, id)),
    ...lines.map((line, at) => label(LEFT, top + 16 * at, line)),
  ];
  const size = `0 0 ${width} ${top + 16 * lines.length - 11}`;
  return `<svg viewBox="${size}" font-size="12" role="img" aria-label="${escapeHtml(caption)}">${[...texts, ...parts].join("")}</svg>`;
}

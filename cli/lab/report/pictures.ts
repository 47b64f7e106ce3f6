import type { NodeResult } from "../cluster/result.ts";
import type { RolePhase } from "../evidence/journal.ts";
import { escapeHtml, shortened } from "../evidence/words.ts";
import { IDS } from "../harness/harness.ts";

/** Each term has a colour, as on a node's web page. Leaders and committed entries are drawn as filled boxes. */
const TERM_COLOURS = ["#54245e", "#2e6fb3", "#1b7340", "#7a3fb0", "#6b4a2b", "#12306b", "#5f6e17", "#0b706c"];
const GREY = "#4b5d67";
const WIDTH = 880;
const LEFT = 24;
const ROW = 42;
const BOX = 28;
const CHARACTER = 7;
const LOG_COLUMNS = 9;
const MAX_TICKS = 10;

type LineStyle = "solid" | "outlined" | "dashed";

/** Draws a timeline with a row for each node, which shows its role at each moment. */
export function timelinePicture(
  timeline: readonly RolePhase[],
  fromMs: number,
  toMs: number,
  ids: readonly string[] = IDS,
): string {
  const spanMs = Math.max(1, toMs - fromMs);
  const xOf = (ms: number) =>
    Math.round(LEFT + (WIDTH - LEFT - 1) * Math.min(1, Math.max(0, (ms - fromMs) / spanMs)));
  const boxes = ids.flatMap((id, row) => {
    const phases = timeline.filter((phase) => phase.id === id);
    return phases.flatMap(({ atMs, state, term, isCutOff }, at) => {
      const x = xOf(atMs);
      const width = xOf(phases[at + 1]?.atMs ?? toMs) - x;
      if (width === 0) return [];
      const shownTerm = state === "Leader" || state === "Follower" || state === "Candidate" ? term : null;
      const style = state === "Leader" ? "solid" : state === "Follower" ? "outlined" : "dashed";
      const names =
        shownTerm === null ? [state] : [`${state}, term ${term}`, `${state[0]} ${term}`, `${term}`];
      const wall = isCutOff
        ? `<rect x="${x}" y="${row * ROW + BOX + 4}" width="${width}" height="4" fill="#14232b"/>`
        : "";
      return box(x, row, width, shownTerm, style, names) + wall;
    });
  });
  const ticks = roundTicks(fromMs, toMs).map((ms) => axisLabel(xOf(ms), `${ms / 1000} s`));
  const bar = timeline.some(({ isCutOff }) => isCutOff) ? " A black bar marks an isolated node." : "";
  const caption = `Roles and terms over time. L: leader, F: follower, C: candidate.${bar}`;
  return picture(caption, ids, [...boxes, ...ticks]);
}

/**
 * Returns axis ticks at multiples of 1, 2 or 5 times a power of ten. The last tick leaves room for its label.
 * @internal for tests
 */
export function roundTicks(fromMs: number, toMs: number): number[] {
  const minMs = Math.max(1, (toMs - fromMs) / MAX_TICKS);
  const power = 10 ** Math.floor(Math.log10(minMs));
  const stepMs = power * [1, 2, 5, 10].find((factor) => factor * power >= minMs)!;
  const first = Math.ceil(fromMs / stepMs);
  const ticks = Array.from({ length: MAX_TICKS + 1 }, (_, at) => (first + at) * stepMs);
  return ticks.filter((ms) => ms <= toMs - 0.06 * (toMs - fromMs));
}

/** Draws the newest entries of the nodes' logs, aligned by index. */
export function logsPicture(nodes: readonly NodeResult[]): string {
  const end = Math.max(...nodes.map(({ log }) => (log?.at(-1)?.index ?? -1) + 1));
  const first = Math.max(0, end - LOG_COLUMNS);
  const column = Math.floor((WIDTH - LEFT) / LOG_COLUMNS);
  const boxes = nodes.flatMap(({ log }, row) =>
    (log ?? [])
      .filter(({ index }) => index >= first)
      .map(({ index, term, cmd, isCommitted }) =>
        box(LEFT + (index - first) * column, row, column - 6, term, isCommitted ? "solid" : "dashed", [
          shortened(term === null ? cmd : `${term} · ${cmd.replace(/^SET /, "")}`, 11),
        ]),
      ),
  );
  const indexes = Array.from({ length: end - first }, (_, at) =>
    axisLabel(LEFT + at * column, `index ${first + at}`),
  );
  const caption =
    "Final logs, with the term of each entry. An entry is filled if the node reports it as committed.";
  return picture(
    caption,
    nodes.map(({ id }) => id),
    [...boxes, ...indexes],
  );
}

/** Draws a box, labelled with the first of `names` that fits. */
function box(
  x: number,
  row: number,
  width: number,
  term: number | null,
  style: LineStyle,
  names: readonly string[],
): string {
  const colour = (term && TERM_COLOURS[term % TERM_COLOURS.length]) || GREY;
  const name = names.find(({ length }) => length * CHARACTER + 4 <= width) ?? "";
  const margin = Math.min(5, (width - name.length * CHARACTER) / 2);
  const paint = `fill="${style === "solid" ? colour : "#fff"}" stroke="${colour}"${style === "dashed" ? ' stroke-dasharray="4 3"' : ""}`;
  const rect = `<rect x="${x}" y="${row * ROW + 1}" width="${width}" height="${BOX}" rx="3" ${paint}><title>${escapeHtml(names[0] ?? "")}</title></rect>`;
  return rect + label(x + margin, row * ROW + 19, name, style === "solid" ? "#fff" : colour);
}

function axisLabel(x: number, text: string): string {
  const y = IDS.length * ROW;
  return `<path d="M${x} ${y - 3}v12" stroke="${GREY}"/>${label(x + 4, y + 8, text)}`;
}

function label(x: number, y: number, text: string, colour = GREY): string {
  return `<text x="${x}" y="${y}" fill="${colour}">${escapeHtml(text)}</text>`;
}

function picture(caption: string, ids: readonly string[], parts: readonly string[]): string {
  const height = IDS.length * ROW + 34;
  const names = ids.map((id, row) => label(0, row * ROW + 19, id));
  return `<svg viewBox="0 0 ${WIDTH} ${height}" font-size="12" role="img" aria-label="${caption}">${[...names, ...parts, label(LEFT, height - 5, caption)].join("")}</svg>`;
}

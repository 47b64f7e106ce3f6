import { printable } from "../../../shared/text/printable.ts";
import { RESULT_WORDS } from "../cluster/result.ts";
import { escapeHtml, htmlPage } from "../evidence/words.ts";
import type { OverviewRow, ReportBlock } from "./blocks.ts";
import { BASE_STYLE } from "./style.ts";

const MARKS: Record<OverviewRow["result"], string> = {
  held: "✓ ",
  failed: "✗ ",
  "left out": "",
  "not run": "",
};

/** The heading stays amber if a doubt stands between it and the byline. */
const STYLE = `${BASE_STYLE}
html { print-color-adjust: exact; -webkit-print-color-adjust: exact; }
body { max-width: 880px; }
h1, h1 + p:has(b) { padding: 10px 14px; border: 1px solid var(--warning-line); border-radius: 10px; background: var(--warning); }
#raft-lab-report-passed:has(+ .byline) { border-color: var(--healthy-line); background: var(--healthy); }
#raft-lab-report-failed:has(+ .byline) { border-color: var(--alarm); background: var(--alarm); color: #fff; }
.byline { margin: 12px 0; color: var(--soft); font-size: 13px; }
.byline strong { display: block; color: var(--ink); font-size: 18px; }
h2 + p { margin-top: 4px; color: var(--soft); }
p:has(b) { padding: 6px 12px; border-radius: 6px; background: var(--paper); }
ul { margin: 8px 0; padding-left: 20px; font-size: 14px; }
figure { margin: 16px 0; break-inside: avoid; }
svg { display: block; width: 100%; }
svg + svg { display: none; }
th, td { overflow-wrap: anywhere; }
.overview { width: 100%; }
.overview :is(th, td) { padding-left: 8px; }
th, td:not(:last-child) { white-space: nowrap; }
.held td:nth-child(2) { color: var(--healthy-line); }
.partial td:nth-child(2) { color: var(--warning-line); }
.failed { background: var(--alarm); color: #fff; }
.failed a { color: inherit; }
.failed td:not(:last-child) { font-weight: 700; }
.left-out, .not-run { color: var(--soft); }
summary { padding: 3px 0; font-size: 14px; font-weight: 600; cursor: pointer; break-after: avoid; }
pre { margin: 0 0 8px; padding: 6px 10px; border: 1px solid var(--line); border-radius: 6px; font-size: 12px; line-height: 1.4; white-space: pre-wrap; overflow-wrap: anywhere; }
@page { margin: 16mm; }
@media print { body { max-width: none; font-size: 13px; } h2 { margin-top: 24px; } table { font-size: 12px; } pre { font-size: 10px; } summary { list-style: none; } details::details-content { content-visibility: visible; } }
@media screen and (max-width: 600px) { svg:not(:last-child) { display: none; } svg + svg { display: block; } table { font-size: 12px; } th, td { padding-right: 6px; } td:not(:last-child) { white-space: normal; } .overview td:not(:last-child) { overflow-wrap: normal; } td:nth-child(2) { white-space: nowrap; } }
`;

/** Renders the report as a self-contained HTML page. */
export function toHtml(blocks: readonly ReportBlock[]): string {
  const name = blocks.find((block) => block.type === "byline")?.name;
  return htmlPage(`Raft lab report${name ? `: ${name}` : ""}`, STYLE, blocks.map(blockHtml));
}

function blockHtml(block: ReportBlock): string {
  const tag = (name: string, text: string) => `<${name}>${escapeHtml(text)}</${name}>`;
  switch (block.type) {
    case "heading":
      return `<h${block.level} id="${anchorOf(block.text)}">${escapeHtml(block.text)}</h${block.level}>`;
    case "byline":
      return `<p class="byline">${tag("strong", block.name)} ${escapeHtml(block.text)}</p>`;
    case "overview": {
      const columns = overviewHead(block.rows);
      const head = columns.map((name) => tag("th", name)).join("");
      const rows = block.rows.map(({ name, result, why, isPartial, heading }) => {
        const link =
          heading === null ? escapeHtml(name) : `<a href="#${anchorOf(heading)}">${escapeHtml(name)}</a>`;
        const cells = [`<td>${link}</td>`, tag("td", MARKS[result] + RESULT_WORDS[result]), tag("td", why)];
        return `<tr class="${isPartial ? "partial" : anchorOf(result)}">${cells.slice(0, columns.length).join("")}</tr>`;
      });
      return `<table class="overview"><tr>${head}</tr>\n${rows.join("\n")}</table>`;
    }
    case "text":
      return `<p>${block.label ? tag("b", `${block.label}: `) : ""}${escapeHtml(block.text)}</p>`;
    case "list":
      return `<ul>${block.items.map((item) => tag("li", item)).join("\n")}</ul>`;
    case "table":
      return `<table>${block.rows.map((row, at) => `<tr>${row.map((cell) => tag(at === 0 ? "th" : "td", cell)).join("")}</tr>`).join("\n")}</table>`;
    case "picture":
      return `<figure>${block.svg}${block.narrowSvg}</figure>`;
    case "lines":
      return `<details${block.isOpen ? " open" : ""}>${tag("summary", block.title)}<pre>${block.lines.map(escapeHtml).join("\n")}</pre></details>`;
  }
}

/** Renders the report as Markdown, without its pictures. */
export function toMarkdown(blocks: readonly ReportBlock[]): string {
  return `${blocks.flatMap(blockMarkdown).join("\n\n")}\n`;
}

function blockMarkdown(block: ReportBlock): string[] {
  switch (block.type) {
    case "heading":
      return [`${"#".repeat(block.level)} ${escapeMarkdown(block.text)}`];
    case "byline":
      return [`**${escapeMarkdown(block.name)}**: ${escapeMarkdown(block.text)}`];
    case "text":
      return [`${block.label ? `**${block.label}:** ` : ""}${escapeMarkdown(block.text)}`];
    case "list":
      return [block.items.map((item) => `- ${escapeMarkdown(item)}`).join("\n")];
    case "table":
      return [markdownTable(block.rows.map((row) => row.map(escapeMarkdown)))];
    case "overview": {
      const rows = block.rows.map(({ name, result, why, heading }) => [
        heading === null ? name : `[${name}](#${anchorOf(heading)})`,
        result === "failed" ? `**${MARKS.failed}failed**` : MARKS[result] + RESULT_WORDS[result],
        escapeMarkdown(why),
      ]);
      const head = overviewHead(block.rows);
      return [markdownTable([head, ...rows.map((row) => row.slice(0, head.length))])];
    }
    case "picture":
      return [];
    case "lines": {
      const text = block.lines.map(printable).join("\n");
      const fence = "`".repeat(Math.max(2, ...(text.match(/`+/g) ?? []).map(({ length }) => length)) + 1);
      return [`${block.title}:`, [fence, text, fence].join("\n")];
    }
  }
}

/** The "Why" column is omitted if it would be empty. */
function overviewHead(rows: readonly OverviewRow[]): string[] {
  return ["Scenario", "Result", ...(rows.some(({ why }) => why !== "") ? ["Why"] : [])];
}

function markdownTable([head = [], ...rows]: readonly (readonly string[])[]): string {
  return [head, head.map(() => "---"), ...rows].map((row) => `| ${row.join(" | ")} |`).join("\n");
}

/**
 * Returns the anchor that GitHub and editors derive from one of the report's headings. `github-slugger` would add 8 kB to the
 * package.
 */
function anchorOf(heading: string): string {
  return heading
    .toLowerCase()
    .replace(/[^a-z\d ]/g, "")
    .replaceAll(" ", "-");
}

function escapeMarkdown(text: string): string {
  return printable(text).replace(/[\\`*_<|&]|(?<=\])\(/g, "\\$&");
}

import { printable } from "../../../shared/text/printable.ts";
import { RESULT_WORDS } from "../cluster/result.ts";
import { escapeHtml, htmlPage } from "../evidence/words.ts";
import type { OverviewRow, ReportBlock } from "./blocks.ts";

const MARKS: Record<OverviewRow["result"], string> = {
  held: "✓ ",
  failed: "✗ ",
  "left out": "",
  "not run": "",
};

const STYLE = `
html { print-color-adjust: exact; -webkit-print-color-adjust: exact; }
body { max-width: 880px; margin: 20px auto; padding: 0 16px; background: #fff; color: #14232b; font: 16px/1.5 system-ui, sans-serif; }
h1 { margin: 0; font-size: 28px; }
h3 { margin: 14px 0 4px; font-size: 14px; break-after: avoid; }
.byline { margin: 0 0 12px; color: #4b5d67; font-size: 13px; }
.byline strong { display: block; color: #14232b; font-size: 18px; }
h2 { margin: 44px 0 0; padding-top: 12px; border-top: 2px solid; break-after: avoid; }
h2 + p { margin-top: 4px; color: #4b5d67; font-style: italic; }
p { margin: 8px 0; overflow-wrap: anywhere; }
p:has(b) { padding: 6px 12px; border-left: 4px solid; background: #f2f5f6; }
ul { margin: 8px 0; padding-left: 20px; font-size: 14px; }
svg { display: block; width: 100%; margin: 18px 0; }
table { margin: 14px 0; border-collapse: collapse; font-size: 14px; text-align: left; }
th, td { overflow-wrap: anywhere; padding: 3px 16px 3px 0; border-bottom: 1px solid #c9d3d8; vertical-align: top; }
a { color: inherit; }
.overview { width: 100%; }
.overview :is(th, td) { padding-left: 8px; }
th, td:not(:last-child) { white-space: nowrap; }
.failed { background: #14232b; color: #fff; }
.failed td:not(:last-child) { font-weight: 700; }
.left-out, .not-run { color: #4b5d67; }
pre { margin: 0; padding: 6px 10px; border: 1px solid #c9d3d8; font-size: 12px; line-height: 1.4; white-space: pre-wrap; overflow-wrap: anywhere; }
svg, tr { break-inside: avoid; }
@page { margin: 16mm; }
@media print { body { max-width: none; margin: 0; padding: 0; font-size: 13px; } h2 { margin-top: 24px; } table { font-size: 12px; } pre { font-size: 10px; } }
@media (max-width: 600px) { table { font-size: 12px; } th, td { padding-right: 6px; } td:not(:last-child) { white-space: normal; } .overview td:not(:last-child) { overflow-wrap: normal; } td:nth-child(2) { white-space: nowrap; } }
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
      const rows = block.rows.map(({ name, result, why, heading }) => {
        const link =
          heading === null ? escapeHtml(name) : `<a href="#${anchorOf(heading)}">${escapeHtml(name)}</a>`;
        const cells = [`<td>${link}</td>`, tag("td", MARKS[result] + RESULT_WORDS[result]), tag("td", why)];
        return `<tr class="${anchorOf(result)}">${cells.slice(0, columns.length).join("")}</tr>`;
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
      return block.svg;
    case "lines":
      return `${tag("h3", block.title)}<pre>${block.lines.map(escapeHtml).join("\n")}</pre>`;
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

/** Returns the anchor that GitHub and editors derive from a Markdown heading. */
function anchorOf(heading: string): string {
  return heading
    .toLowerCase()
    .replace(/[^a-z\d ]/g, "")
    .replaceAll(" ", "-");
}

function escapeMarkdown(text: string): string {
  return printable(text).replace(/[\\`*_<|&]|(?<=\])\(/g, "\\$&");
}

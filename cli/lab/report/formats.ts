import { printable } from "../../../shared/printable.ts";
import { escapeHtml } from "../words.ts";
import type { ReportBlock } from "./blocks.ts";

const LINES_TITLE = "What the lab did, and what the nodes printed";

const STYLE = `
body { max-width: 880px; margin: 32px auto; padding: 0 16px; background: #fff; color: #14232b; font: 16px/1.5 system-ui, sans-serif; }
h2 { margin: 44px 0 0; padding-top: 12px; border-top: 2px solid; break-after: avoid; }
h2 + p { margin-top: 4px; color: #4b5d67; font-style: italic; }
p { margin: 8px 0; overflow-wrap: anywhere; }
p:has(b) { padding: 6px 12px; border-left: 4px solid; background: #f2f5f6; }
svg { display: block; width: 100%; margin: 18px 0; }
table { margin: 14px 0; border-collapse: collapse; font-size: 14px; text-align: left; }
th, td { padding: 3px 16px 3px 0; border-bottom: 1px solid #c9d3d8; vertical-align: top; }
pre { overflow-x: auto; font-size: 12px; }
`;

/** A self-contained page. */
export function toHtml(blocks: readonly ReportBlock[]): string {
  return `<!doctype html>
<html lang="en">
<meta charset="utf-8">
<meta name="viewport" content="width=device-width, initial-scale=1">
<title>Raft lab report</title>
<style>${STYLE}</style>
${blocks.map(blockHtml).join("\n")}
</html>
`;
}

function blockHtml(block: ReportBlock): string {
  const tag = (name: string, text: string) => `<${name}>${escapeHtml(text)}</${name}>`;
  switch (block.type) {
    case "heading":
      return tag(`h${block.level}`, block.text);
    case "text":
      return `<p>${block.label ? tag("b", `${block.label}: `) : ""}${escapeHtml(block.text)}</p>`;
    case "table":
      return `<table>${block.rows.map((row, at) => `<tr>${row.map((cell) => tag(at === 0 ? "th" : "td", cell)).join("")}</tr>`).join("\n")}</table>`;
    case "picture":
      return block.svg;
    case "lines":
      return `<details${block.isOpen ? " open" : ""}>${tag("summary", LINES_TITLE)}<pre>${block.lines.map(escapeHtml).join("\n")}</pre></details>`;
  }
}

/** The report without its pictures. */
export function toMarkdown(blocks: readonly ReportBlock[]): string {
  return `${blocks.flatMap(blockMarkdown).join("\n\n")}\n`;
}

function blockMarkdown(block: ReportBlock): string[] {
  switch (block.type) {
    case "heading":
      return [`${"#".repeat(block.level)} ${escapeMarkdown(block.text)}`];
    case "text":
      return [`${block.label ? `**${block.label}:** ` : ""}${escapeMarkdown(block.text)}`];
    case "table": {
      const [head = [], ...rows] = block.rows;
      const all = [head, head.map(() => "---"), ...rows];
      return [all.map((row) => `| ${row.map(escapeMarkdown).join(" | ")} |`).join("\n")];
    }
    case "picture":
      return [];
    case "lines":
      // Each line begins with its time, so none can end the block.
      return block.lines.length === 0 ? [] : [`${LINES_TITLE}:`, ["```", ...block.lines, "```"].join("\n")];
  }
}

function escapeMarkdown(text: string): string {
  return printable(text).replace(/[\\`*_<|&]|(?<=\])\(/g, "\\$&");
}

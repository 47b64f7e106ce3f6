import type { RuleName } from "../evidence/rules.ts";
import { RULES } from "../evidence/rules.ts";
import { escapeHtml, htmlPage } from "../evidence/words.ts";
import { FIGURE_2 } from "../report/figure-2.ts";
import { BASE_STYLE } from "../report/style.ts";
import { excelCsv } from "./class-csv.ts";
import type { ClassResult, ClassRow } from "./class-result.ts";
import { namedFaults } from "./class-result.ts";

const MARKS: Record<ClassRow["verdict"], string> = { passed: "✓", failed: "✗", "not judged": "?" };

/** Every color has a word or a mark beside it, because printers may drop colors. */
const STYLE = `${BASE_STYLE}
body { max-width: 1080px; }
code { font-size: 13px; }
table { width: 100%; }
td code, .verdict, .count { white-space: nowrap; }
.name, .why { min-width: 9em; overflow-wrap: anywhere; }
.name { width: 26%; }
.why { color: var(--soft); }
.passed .verdict { color: var(--healthy-line); }
.failed .verdict { color: var(--alarm); font-weight: 700; }
.doubt { margin: 0 0 4px; padding: 2px 8px; border-radius: 6px; background: var(--warning); color: var(--ink); }
tr:has(.doubt) .verdict { color: var(--warning-line); }
.bar { width: 18%; }
.bar div { margin-top: 5px; border-top: 12px solid; }
@media screen and (max-width: 600px) { thead, .bar, td:empty, .verdict + td { display: none; } tr { display: flex; flex-wrap: wrap; column-gap: 12px; padding: 6px 0; border-bottom: 1px solid var(--line); } td { padding: 0; border: 0; } td:last-child { width: 100%; } .name { width: auto; min-width: 0; font-weight: 600; } }
@media print { body { margin: 0; } table { font-size: 11px; } code { font-size: 10px; } a { text-decoration: none; } nav { display: none; } }
`;

/** Returns a self-contained HTML page with the results of all submissions. */
export function overviewHtml(result: ClassResult): string {
  const { summary, date, program, flags, notes, faults, submissions } = result;
  const excel = `data:text/csv;base64,${excelCsv(submissions).toString("base64")}`;
  const faultRows = namedFaults(result).map(([code, count]) => {
    const bar = `<td class="bar"><div style="width: ${((100 * count) / submissions.length).toFixed(1)}%"></div></td>`;
    const rule = escapeHtml(ruleText(code));
    return `<tr><td><code>${code}</code></td><td class="count">${count} of ${submissions.length}</td>${bar}<td>${rule}</td></tr>`;
  });
  return page("Raft lab: class results", [
    `<p><b>${summary}</b></p>`,
    `<p>${date.slice(0, 16).replace("T", " ")} UTC: <code>${escapeHtml(program)}</code></p>`,
    `<p>Judged with <code>${escapeHtml(flags.join(" "))}</code></p>`,
    ...notes.map((note) => `<p>${escapeHtml(note)}</p>`),
    `<nav>Download <a href="class.csv">class.csv</a> or the <a download="class-excel.csv" href="${excel}">Excel version</a></nav>`,
    "<h2>Most frequent faults</h2>",
    faults.length === 0
      ? "<p>The lab found no faults.</p>"
      : table(["Fault", "Submissions", "", "Rule and section of the Raft paper"], faultRows),
    "<h2>Submissions</h2>",
    table(["Submission", "Verdict", "Faults", "Codes", "Summary"], submissions.map(submissionRow)),
  ]);
}

function ruleText(name: string): string {
  if (Object.hasOwn(RULES, name)) return `${RULES[name as RuleName].rule} ${RULES[name as RuleName].section}`;
  return `${FIGURE_2[name as keyof typeof FIGURE_2].text} Figure 2, counted as breaks-rule`;
}

/** Returns a fallback HTML report, for a submission whose lab run wrote no report. */
export function unjudgedHtml({ submission, doubt, summary }: ClassRow): string {
  return page(`Raft lab report: ${submission}`, [
    `<p><b>Not judged.</b> ${escapeHtml(summary)}</p>`,
    doubtHtml(doubt),
  ]);
}

function doubtHtml(doubt: string | null): string {
  return doubt === null ? "" : `<p class="doubt"><b>In doubt:</b> ${escapeHtml(doubt)}</p>`;
}

function submissionRow({
  submission,
  verdict,
  doubt,
  faults,
  codes,
  rules,
  summary,
  report,
}: ClassRow): string {
  const name = `<bdi>${escapeHtml(submission)}</bdi>`;
  const target = report?.toWellFormed().split("/").map(encodeURIComponent).join("/");
  const cells = [
    `<td class="name">${target === undefined ? name : `<a href="${target}">${name}</a>`}</td>`,
    `<td class="verdict">${MARKS[verdict]} ${verdict}${doubt === null ? "" : ", in doubt"}</td>`,
    `<td>${faults}</td>`,
    `<td>${[...codes, ...rules].map((code) => `<code>${code}</code>`).join("<br>")}</td>`,
    `<td class="why">${doubtHtml(doubt)}${escapeHtml(summary)}</td>`,
  ];
  return `<tr class="${verdict.replace(" ", "-")}">${cells.join("")}</tr>`;
}

function table(head: readonly string[], rows: readonly string[]): string {
  const headings = head.map((name) => `<th>${name}</th>`).join("");
  return `<table><thead><tr>${headings}</tr></thead><tbody>\n${rows.join("\n")}\n</tbody></table>`;
}

function page(title: string, parts: readonly string[]): string {
  return htmlPage(title, STYLE, [`<h1>${escapeHtml(title)}</h1>`, ...parts]);
}

import { printable } from "../../../shared/text/printable.ts";
import type { RolePhase } from "../../lab/evidence/journal.ts";
import { shortened } from "../../lab/evidence/words.ts";
import { UNIT } from "../nodes/node-service.ts";

/** Reads a node's log from its instance's journal. Times are by the instance's clock, in milliseconds since 1970. */

export interface InstanceLogLine {
  readonly id: string;
  readonly epochMs: number;
  readonly text: string;
}

export interface LogRead {
  /** When the reading began. */
  readonly epochMs: number;
  /** The node's command line, or "" if it was not asked for. */
  readonly startLine: string;
  readonly lines: readonly InstanceLogLine[];
}

const JOURNAL = `journalctl --unit ${UNIT} --quiet --no-pager --no-hostname --output short-unix`;
const ELECTION_LINES =
  "Started on port|Candidate [(]term|Vote received|Became Leader|Follows [A-Z]|Stepped down|is gone: |hands over|has a cluster yet|Bootstrapping a new|code=killed|[]] Stopped$";
const ENTRY_LINES = "[]] (Append log|Apply |Entry committed|Entries in )";
/** systemd may report a kill once more for each thread. */
const THREAD_LINES = "Sending signal SIGKILL to process";
const PAST_LINES = 40;
const SEARCH_WITHIN_SECONDS = 20;
const MAX_LINE_LENGTH = 300;
/** Systems Manager cuts the output at 24,000 characters, and would keep the oldest lines. */
const MAX_OUTPUT_LENGTH = 23_000;

const HEAD = ['echo "now $(date +%s.%N)"', "journalctl --sync || true"];

/** A script that prints the node's command line, and its newest lines about elections, however old they are. */
export function pastElectionsScript(): string[] {
  return [
    ...HEAD,
    `echo "command $(tr '\\0' ' ' </proc/"$(systemctl show --property=MainPID --value ${UNIT})"/cmdline)"`,
    `timeout ${SEARCH_WITHIN_SECONDS} ${JOURNAL} --reverse | awk '/${ELECTION_LINES}/ && !/${ENTRY_LINES}/ { print; if (++found == ${PAST_LINES}) exit }' | tac`,
  ];
}

/**
 * A script that prints the node's lines from `sinceMs` on. Of the lines about entries it keeps those of `writes`, because
 * other clients' commands would crowd them out, and do not belong in a report.
 */
export function newLinesScript(
  sinceMs: number,
  writes: readonly { command: string; index: number }[],
): string[] {
  const own = writes.flatMap(({ command, index }) => [
    `${loggedPattern(command)}("[}])?$`,
    `committed [(]index=${index}[)]$`,
  ]);
  const filter = [`!/${ENTRY_LINES}|${THREAD_LINES}/`, ...own.map((pattern) => `/[ "]${pattern}/`)].join(
    " || ",
  );
  return [
    ...HEAD,
    `${JOURNAL} --since @${Math.floor(sinceMs / 1000)} | awk '${filter}' | tail -c ${MAX_OUTPUT_LENGTH}`,
  ];
}

/** Returns a pattern, for awk and for RegExp, of a `SET` of the lab in the log. A node with tokens logs only the value's size. */
export function loggedPattern(command: string): string {
  return command.replace(/=.*/, "($&| [(][0-9]+ bytes?[)])");
}

/** Parses the output of either script. */
export function readLog(id: string, output: string): LogRead {
  const lines = output.split("\n").flatMap((line) => {
    const [, seconds, text] = /^(\d{10,}\.\d+) \S+: (.*)$/.exec(line) ?? [];
    return text === undefined
      ? []
      : { id, epochMs: 1000 * Number(seconds), text: printable(shortened(text, MAX_LINE_LENGTH)) };
  });
  return {
    epochMs: 1000 * Number(/^now ([\d.]+)$/m.exec(output)?.[1]),
    startLine: printable(/^command (.*)$/m.exec(output)?.[1]?.trim() ?? "").replace(
      /^.*\/raft-lite\.mjs/,
      "raft-lite",
    ),
    lines,
  };
}

/** Whether the line is systemd's note that the node got SIGKILL, or has died of it. */
export function isKill({ text }: InstanceLogLine): boolean {
  return text.startsWith(`${UNIT}: `) && /Sent signal SIGKILL|code=killed/.test(text);
}

export function isStart({ text }: InstanceLogLine): boolean {
  return /^\[Node \S+ Started on port/.test(text);
}

const ROLE_LINES = [
  [/^\[Node \S+ Timeout \S+ Candidate \(term (\d+)\)$/, "Candidate"],
  [/^\[Node \S+ Became Leader \(term (\d+)\)$/, "Leader"],
  [/^\[Node \S+ (?:Follows|Stepped down:|Resumes from) .*?\(term (\d+)/, "Follower"],
] as const;

/** Returns the role that a line announces, or null. */
export function roleIn(line: InstanceLogLine): Pick<RolePhase, "state" | "term"> | null {
  if (isKill(line) || /^\[Node \S+ Stopped$/.test(line.text)) return { state: "Down", term: null };
  if (isStart(line)) return { state: "Follower", term: null };
  for (const [pattern, state] of ROLE_LINES) {
    const term = pattern.exec(line.text)?.[1];
    if (term !== undefined) return { state, term: Number(term) };
  }
  return null;
}

/** Finds the first line in which a node takes a role in a term. */
export function lineOfRole(
  lines: readonly InstanceLogLine[],
  { id, term }: { readonly id: string; readonly term: number | null },
  state: RolePhase["state"],
): InstanceLogLine | undefined {
  return lines.find((line) => line.id === id && roleIn(line)?.state === state && roleIn(line)?.term === term);
}

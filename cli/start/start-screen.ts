import { printable } from "../../shared/text/printable.ts";
import { clusterTable } from "../support/cluster/cluster-view.ts";
import { NOT_LISTENING } from "../support/cluster/http-json.ts";
import { reportOf } from "../support/cluster/node-report.ts";
import type { LineOutput } from "../support/terminal/line-output.ts";
import type { Stdout } from "../support/terminal/stdout.ts";
import { terminalLine } from "../support/terminal/terminal-line.ts";
import { LiveView } from "./live-view.ts";
import type { LocalNode } from "./start-options.ts";

/** Shows the log lines of the nodes of `start`. */
export interface StartScreen {
  line(line: string): void;
  /** Shows lines of `start` itself, without a time, so that commands in them can be copied. */
  note(lines: readonly string[]): void;
  /** Stops updating the status table, so that it keeps showing the running cluster during shutdown. */
  freezeTable(): void;
  /** Shows the last state and stops drawing. */
  close(): void;
}

const ASK_EVERY_MS = 500;
const ASK_TIMEOUT_MS = 400;
const DRAW_EVERY_MS = 100;
/** How many characters are buffered for a blocked terminal before lines are dropped. */
const MAX_WAITING_LENGTH = 16 << 20;

/** Creates the screen of `start`: scrolling log lines and, on a terminal, a live table below them. */
export function startScreen(stdout: Stdout, output: LineOutput, nodes: readonly LocalNode[]): StartScreen {
  if (stdout.isTTY && process.env.TERM !== "dumb") return liveScreen(stdout, nodes);
  const note = (text: string) => output.write(printable(text));
  return {
    line: (text) => note(terminalLine(stdout, text, performance.now())),
    note: (lines) => lines.forEach(note),
    freezeTable: () => {},
    close: () => {},
  };
}

function liveScreen(terminal: Stdout, nodes: readonly LocalNode[]): StartScreen {
  const view = new LiveView(terminal);
  let table: readonly string[] = [];
  let asking = false;
  let hasAnswer = false;
  let isFrozen = false;
  let waiting: string[] = [];
  let waitingLength = 0;
  let dropped = 0;

  const ask = async () => {
    // Skip this poll while the previous one is pending, so that requests do not pile up at a slow node.
    if (asking || isFrozen) return;
    asking = true;
    const reports = await Promise.all(nodes.map(({ url }) => reportOf(url, null, ASK_TIMEOUT_MS)));
    asking = false;
    hasAnswer ||= reports.some((report) => report.status !== null || report.reason !== NOT_LISTENING);
    // Leave the table's first row empty, because the cursor rests there and the terminal echoes typed keys into it.
    if (!isFrozen) table = ["", ...(hasAnswer ? clusterTable(reports) : ["Starting..."])];
  };
  const add = (line: string) => {
    waiting.push(line);
    waitingLength += line.length;
  };
  const takeWaiting = () => {
    const lines = dropped > 0 ? [...waiting, droppedText(dropped)] : waiting;
    waiting = [];
    waitingLength = dropped = 0;
    return lines;
  };
  const draw = () => {
    // Skip this frame if the terminal's output is blocked, as after CTRL+S.
    if (terminal.writableLength > 0) return;
    // New log lines suggest a change, so refresh the table now.
    if (waiting.length > 0) void ask();
    view.setTable(table);
    view.draw(takeWaiting());
  };
  const timers = [setInterval(() => void ask(), ASK_EVERY_MS), setInterval(draw, DRAW_EVERY_MS)];
  return {
    line(line) {
      if (waitingLength > MAX_WAITING_LENGTH) dropped++;
      else add(terminalLine(terminal, printable(line), performance.now()));
    },
    note: (lines) => lines.map(printable).forEach(add),
    freezeTable() {
      isFrozen = true;
    },
    close() {
      for (const timer of timers) clearInterval(timer);
      view.setTable([]);
      view.draw([...takeWaiting(), ...(hasAnswer ? table : [])]);
    },
  };
}

/** The line that replaces dropped lines. */
export function droppedText(lines: number): string {
  return `${lines} lines dropped: the output is not being read fast enough`;
}

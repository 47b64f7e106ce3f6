import { printable } from "../../shared/printable.ts";
import { terminalLine } from "../../shared/terminal-line.ts";
import { clusterTable } from "../support/cluster-view.ts";
import type { LineOutput } from "../support/line-output.ts";
import { reportOf } from "../support/node-report.ts";
import type { Stdout } from "../support/stdout.ts";
import { LiveView } from "./live-view.ts";
import type { LocalNode } from "./start-options.ts";

/** Shows the log lines of the nodes of `start`. */
export interface StartScreen {
  line(line: string): void;
  /** Shows lines of `start` itself, which are not cut and do not scroll away with the log. */
  note(lines: readonly string[]): void;
  /** Shows the last state and stops drawing. */
  close(): void;
}

const ASK_EVERY_MS = 500;
const ASK_TIMEOUT_MS = 400;
const DRAW_EVERY_MS = 100;

/** A live table on a terminal, and plain lines elsewhere. */
export function startScreen(stdout: Stdout, output: LineOutput, nodes: readonly LocalNode[]): StartScreen {
  if (stdout.isTTY && process.env.TERM !== "dumb") return liveScreen(stdout, nodes);
  const note = (text: string) => output.write(printable(text));
  return {
    line: (text) => note(terminalLine(stdout, text, performance.now())),
    note: (lines) => lines.forEach(note),
    close: () => {},
  };
}

function liveScreen(terminal: Stdout, nodes: readonly LocalNode[]): StartScreen {
  const view = new LiveView(terminal);
  let dirty = true;
  let asking = false;

  const ask = async () => {
    // Requests must not pile up at a slow node.
    if (asking) return;
    asking = true;
    const reports = await Promise.all(nodes.map(({ url }) => reportOf(url, null, ASK_TIMEOUT_MS)));
    asking = false;
    view.setTable(clusterTable(reports));
    dirty = true;
  };
  const draw = () => {
    // The terminal takes no output now, as after CTRL+S. The next frame replaces this one.
    if (!dirty || terminal.writableLength > 0) return;
    dirty = false;
    view.draw();
  };
  const timers = [setInterval(() => void ask(), ASK_EVERY_MS), setInterval(draw, DRAW_EVERY_MS)];
  return {
    line(line) {
      view.addLine(terminalLine(terminal, printable(line), performance.now()));
      dirty = true;
    },
    note: (lines) => view.note(lines.map(printable)),
    close() {
      for (const timer of timers) clearInterval(timer);
      view.draw();
    },
  };
}

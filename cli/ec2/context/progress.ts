import { styleText } from "node:util";
import { printable } from "../../../shared/text/printable.ts";
import { LiveView } from "../../start/live-view.ts";

/** The subset of a writable stream that the display uses. Only `write` is required; the rest is for terminals. */
export interface OutputStream {
  readonly isTTY?: boolean;
  readonly rows?: number;
  readonly columns?: number;
  readonly writableLength?: number;
  write(text: string): unknown;
  on?(event: "error", listener: () => void): unknown;
}

interface RunningTask {
  readonly title: string;
  readonly startedAt: number;
  detail: string;
  /** When the task was last printed. Used only without a terminal. */
  saidAt: number;
}

const DRAW_EVERY_MS = 100;
const SPINNER = ["⠋", "⠙", "⠹", "⠸", "⠼", "⠴", "⠦", "⠧", "⠇", "⠏"];
/** Width of the column of times: enough for "12 m 05 s". */
const TIME_WIDTH = 9;

/** Without a terminal, a running task is printed at this interval, so that the program does not seem to hang. */
const STILL_RUNNING_AFTER_MS = 10_000;

/**
 * Shows tasks and their durations. On a terminal, running tasks are redrawn at the bottom, and finished tasks are printed
 * permanently above them. Without a terminal, a plain line is printed when a task finishes.
 */
export class TaskDisplay {
  readonly #stream: OutputStream;
  readonly #now: () => number;
  readonly #paint: (text: string, color: "red" | "dim") => string;
  readonly #view: LiveView | null;
  readonly #timer: NodeJS.Timeout;
  readonly #running = new Set<RunningTask>();
  #frame = 0;
  #isClosed = false;

  /** `now` returns the milliseconds of a monotonic clock. */
  constructor(stream: OutputStream, now: () => number) {
    this.#stream = stream;
    this.#now = now;
    const isTerminal = stream.isTTY === true && process.env.TERM !== "dumb";
    const hasColors = isTerminal && !process.env.NO_COLOR;
    this.#paint = (text, color) => (hasColors ? styleText(color, text, { validateStream: false }) : text);
    this.#view = isTerminal ? new LiveView(stream) : null;
    // Ignore write errors such as EPIPE, so that the command finishes even if the pipe's reader has exited.
    stream.on?.("error", () => {});
    this.#timer = setInterval(() => this.#tick(), DRAW_EVERY_MS);
    // The display alone must not keep the process alive.
    this.#timer.unref();
  }

  /** Runs `work` and shows it under `title`, with the newest text given to `note`. Settles as `work` does. */
  async task<T>(title: string, work: (note: (detail: string) => void) => Promise<T>): Promise<T> {
    const startedAt = this.#now();
    const running: RunningTask = { title, startedAt, detail: "", saidAt: startedAt };
    this.#running.add(running);
    this.#draw();
    try {
      const result = await work((detail) => {
        running.detail = detail;
      });
      this.#end(running, "");
      return result;
    } catch (error) {
      this.#end(running, "FAILED: ");
      throw error;
    }
  }

  /** Writes a permanent line, which is not redrawn. */
  line(text: string): void {
    this.#say(printable(text));
  }

  /** Ends the display. Tasks that still run are named as not finished. */
  close(): void {
    if (this.#isClosed) return;
    clearInterval(this.#timer);
    for (const running of this.#running) this.#end(running, "not finished: ");
    this.#isClosed = true;
  }

  #end(running: RunningTask, outcome: string): void {
    if (!this.#running.delete(running)) return;
    const time = this.#paint(this.#elapsed(running), "dim");
    const text = `${outcome}${describe(running)}`;
    this.#say(`${time}  ${outcome === "FAILED: " ? this.#paint(text, "red") : text}`);
  }

  #say(line: string): void {
    if (this.#isClosed || this.#view === null) {
      this.#stream.write(`${line}\n`);
    } else {
      this.#view.setTable(this.#table());
      this.#view.draw([line]);
    }
  }

  #tick(): void {
    this.#frame++;
    if (this.#running.size === 0) return;
    if (this.#view !== null) this.#draw();
    else this.#nameLongRunning();
  }

  #draw(): void {
    // Skip this frame if the terminal's output is blocked, as after CTRL+S.
    if (this.#view === null || this.#isClosed || (this.#stream.writableLength ?? 0) > 0) return;
    this.#view.setTable(this.#table());
    this.#view.draw();
  }

  #table(): string[] {
    const spinner = SPINNER[this.#frame % SPINNER.length]!;
    // Cut lines to the terminal's width, because a wrapped line would take two rows and corrupt the next redraw.
    const width = (this.#stream.columns || Number.POSITIVE_INFINITY) - TIME_WIDTH - 5;
    return [...this.#running].map((running) => {
      const time = this.#paint(this.#elapsed(running), "dim");
      return `${time}  ${spinner} ${cut(describe(running), width)}`;
    });
  }

  #nameLongRunning(): void {
    for (const running of this.#running) {
      if (this.#now() - running.saidAt < STILL_RUNNING_AFTER_MS) continue;
      running.saidAt = this.#now();
      this.#say(`${this.#elapsed(running)}  ... ${describe(running)}`);
    }
  }

  #elapsed(running: RunningTask): string {
    return elapsedText(this.#now() - running.startedAt).padStart(TIME_WIDTH);
  }
}

function describe({ title, detail }: RunningTask): string {
  return printable(detail === "" ? title : `${title} (${detail})`);
}

function cut(text: string, width: number): string {
  return text.length <= width ? text : `${text.slice(0, Math.max(0, width - 1))}…`;
}

/**
 * Formats a duration as `3.2 s` or `2 m 05 s`.
 * @internal for tests
 */
export function elapsedText(ms: number): string {
  const seconds = Math.max(0, ms) / 1000;
  if (seconds < 59.95) return `${seconds.toFixed(1)} s`;
  const whole = Math.round(seconds);
  return `${Math.floor(whole / 60)} m ${String(whole % 60).padStart(2, "0")} s`;
}

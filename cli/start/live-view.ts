/** The part of a terminal's stream that a live view uses. */
export interface Terminal {
  readonly rows?: number;
  write(text: string): unknown;
}

const CLEAR_BELOW = "\u001b[J";
/** Makes the terminal cut long lines while a frame is drawn. A wrapped line would shift the next frame. */
const WRAP_OFF = "\u001b[?7l";
const WRAP_ON = "\u001b[?7h";
/** For a terminal that does not report its size. */
const USUAL_ROWS = 24;
/** More lines than any terminal shows. */
const MOST_LINES = 500;

/** A table that is redrawn in place, with the newest lines of a log below it. No line may have control characters. */
export class LiveView {
  readonly #terminal: Terminal;
  #table: readonly string[] = [];
  #log: string[] = [];
  /** Number of lines of the frame on the screen. The cursor is below its last one. */
  #height = 0;

  constructor(terminal: Terminal) {
    this.#terminal = terminal;
  }

  setTable(table: readonly string[]): void {
    this.#table = table;
  }

  addLine(line: string): void {
    this.#log.push(line);
    if (this.#log.length > MOST_LINES) this.#log = this.#log.slice(-MOST_LINES);
  }

  /** Draws the table and the log over the last frame. */
  draw(): void {
    const frame = frameLines(this.#table, this.#log, this.#terminal.rows ?? 0);
    this.#terminal.write(`${WRAP_OFF}${this.#erase()}${text(frame)}${WRAP_ON}`);
    this.#height = frame.length;
  }

  /** Writes lines above the frame, where they stay and are not cut. */
  note(lines: readonly string[]): void {
    this.#terminal.write(`${this.#erase()}${text(lines)}`);
    this.#height = 0;
    this.draw();
  }

  #erase(): string {
    const back = this.#height > 0 ? `\u001b[${this.#height}A\r` : "";
    return `${back}${CLEAR_BELOW}`;
  }
}

function text(lines: readonly string[]): string {
  return lines.map((line) => `${line}\n`).join("");
}

/**
 * The lines that fit: first the table, then the newest lines of the log. One row stays free for the cursor.
 * @internal for tests
 */
export function frameLines(table: readonly string[], log: readonly string[], rows: number): string[] {
  const usableRows = Math.max(1, (rows || USUAL_ROWS) - 1);
  const head = table.slice(0, usableRows);
  const space = usableRows - head.length - 1;
  return space < 1 || log.length === 0 ? [...head] : [...head, "", ...log.slice(-space)];
}

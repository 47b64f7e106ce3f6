/** The part of a terminal's stream that a live view uses. */
export interface Terminal {
  readonly rows?: number;
  readonly columns?: number;
  write(text: string): unknown;
}

const CLEAR_BELOW = "\r\u001b[J";
/**
 * Turns off the terminal's line wrapping, so that each table row takes one screen row, as the cursor movement assumes. Wide
 * characters or a resize can make a row too long; it is then truncated.
 */
const WRAP_OFF = "\u001b[?7l";
const WRAP_ON = "\u001b[?7h";
/** For a terminal that does not report its size. */
const USUAL_ROWS = 24;
/**
 * The table leaves one row free below it and one above it. The row above is needed because some terminals copy the screen to
 * their scrollback when it is erased from the top.
 */
const FREE_ROWS = 2;

/**
 * Lines that scroll, and below them a table that is redrawn in place. No line may move the cursor.
 *
 * Between two draws the cursor rests on the table's first row. So a draw never has to find that row again, and erases no line
 * above it, however the terminal has rewrapped its text meanwhile.
 *
 * `log-update` does not fit. It inserts line breaks into long lines, which breaks a copied command. And it counts rows at the old
 * width: when the terminal narrows from 120 to 40 columns, it erases 5 of the 9 rows that a table of four lines then takes.
 */
export class LiveView {
  readonly #terminal: Terminal;
  #table: readonly string[] = [];
  /** The table as it was last written. */
  #shown = "";

  constructor(terminal: Terminal) {
    this.#terminal = terminal;
  }

  /**
   * Sets the table for the next draw. When done with the view, set and draw an empty table: the cursor rests on the table's
   * first row, so later output would be written over it.
   */
  setTable(table: readonly string[]): void {
    this.#table = table;
  }

  /**
   * Writes `lines`, which stay and are not cut, and the table below them. Writes nothing if nothing has changed, because output
   * makes some terminals scroll to the end or drop a selection.
   */
  draw(lines: readonly string[] = []): void {
    const rows = this.#fittingRows();
    const frame = rows.length === 0 ? "" : `${WRAP_OFF}${text(rows)}${WRAP_ON}\u001b[${rows.length}A`;
    if (lines.length === 0 && frame === this.#shown) return;
    this.#terminal.write(`${this.#shown === "" ? "" : CLEAR_BELOW}${text(lines)}${frame}`);
    this.#shown = frame;
  }

  #fittingRows(): string[] {
    const { rows, columns } = this.#terminal;
    const fitting = this.#table.slice(0, Math.max(0, (rows || USUAL_ROWS) - FREE_ROWS));
    // Truncate the rows here too, because some Windows consoles ignore WRAP_OFF, and some wrap as soon as the last column is
    // filled.
    return columns ? fitting.map((row) => cut(row, columns - 1)) : fitting;
  }
}

function text(lines: readonly string[]): string {
  return lines.map((line) => `${line}\n`).join("");
}

/** A colour's control sequence, or one character. */
const PARTS = /\p{Cc}\[\d*m|./gsu;

/** The first `width` characters of a row, with all its colours. */
function cut(row: string, width: number): string {
  let count = 0;
  return row.replace(PARTS, (part) => (part.startsWith("\u001b") || count++ < width ? part : ""));
}

import { afterEach, beforeEach, expect, test, vi } from "vitest";
import { startScreen } from "../../../cli/start/start-screen.ts";
import { reportOf } from "../../../cli/support/cluster/node-report.ts";
import { LineOutput } from "../../../cli/support/terminal/line-output.ts";
import type { Stdout } from "../../../cli/support/terminal/stdout.ts";

vi.mock("../../../cli/support/cluster/node-report.ts");

const TOKENS = /\p{Cc}\[(\d+)A|\p{Cc}\[\??\d*[a-zA-Z]|\n|\r|\P{Cc}+/gu;

/** A terminal with scrollback. Like some Windows consoles, it always wraps. */
class FakeTerminal {
  readonly isTTY = true;
  writableLength = 0;
  writes = 0;
  rows: number;
  columns: number;
  /** Lines before they are wrapped. */
  readonly #lines = [""];
  #at = 0;

  constructor(rows: number, columns: number) {
    this.rows = rows;
    this.columns = columns;
  }

  on(): void {}

  write(text: string): void {
    this.writes++;
    for (const [token, up] of text.matchAll(TOKENS)) {
      if (up !== undefined) this.#moveUp(Number(up));
      else if (token === "\u001b[J") this.#lines.splice(this.#at, this.#lines.length, "");
      else if (token === "\n") this.#lines[++this.#at] ??= "";
      else if (/^\P{Cc}/u.test(token)) this.#lines[this.#at] += token;
    }
  }

  /** Screen and scrollback, without times, and with the table's rows shortened to their first cell. */
  get shown(): string[] {
    return this.#lines.slice(0, -1).map((line) => line.replace(/^ *[\d.]+ s {2}|(?<=^node|^\?) .*/, ""));
  }

  #moveUp(rows: number): void {
    for (let left = Math.min(rows, this.rows - 1); left > 0;)
      left -= Math.max(1, Math.ceil(this.#lines[--this.#at]!.length / this.columns));
  }
}

function open(rows: number, columns: number, count = 3) {
  const terminal = new FakeTerminal(rows, columns);
  const stdout = terminal as unknown as Stdout;
  const nodes = Array.from({ length: count }, (_, port) => ({
    id: "A",
    port,
    url: `http://h:${port}`,
    args: [],
  }));
  const screen = startScreen(stdout, new LineOutput(stdout, 0, String), nodes);
  return { terminal, screen, table: ["", "node", ...nodes.map(() => "?")] };
}

const pass = () => vi.advanceTimersByTimeAsync(600);
const numbered = (count: number, text = "line") => Array.from({ length: count }, (_, at) => `${text} ${at}`);

beforeEach(() => {
  vi.useFakeTimers();
  vi.stubEnv("TERM", "xterm");
  vi.mocked(reportOf).mockImplementation(async (url) => ({ url, status: null, reason: "it is down" }));
});
afterEach(() => {
  vi.useRealTimers();
  vi.unstubAllEnvs();
});

test.for([
  [24, 120, 3],
  [24, 20, 9],
  [6, 80, 5],
  [2, 80, 3],
] as const)(
  "the screen keeps every log line exactly once and uncut: %i rows, %i columns, %i nodes",
  async ([rows, columns, count]) => {
    const { terminal, screen, table } = open(rows, columns, count);
    const lines = [...numbered(30), "語".repeat(300), ...numbered(2000, "flood")];
    for (const [at, line] of lines.entries()) {
      screen.line(line);
      if (at <= 30) await pass();
    }
    await pass();
    expect(terminal.shown).toEqual([...lines, ...table.slice(0, rows - 2)]);
    screen.line("last");
    screen.close();
    terminal.write("prompt\n");
    expect(terminal.shown).toEqual([...lines, "last", ...table, "prompt"]);
  },
);

test("resizing the terminal loses no log line and leaves no stale table row", async () => {
  const { terminal, screen, table } = open(24, 120);
  for (const columns of [120, 20, 120]) {
    terminal.columns = columns;
    screen.line(`at ${columns}`);
    await pass();
  }
  expect(terminal.shown).toEqual(["at 120", "at 20", "at 120", ...table]);
});

test("the `start` screen writes nothing to the terminal while its content is unchanged", async () => {
  const { terminal } = open(24, 120);
  await pass();
  await pass();
  expect(terminal.writes).toBe(1);
});

test("while the terminal is paused, log lines are queued in order, and lines beyond the limit are dropped and counted", {
  tags: "long",
}, async () => {
  const { terminal, screen, table } = open(24, 120);
  terminal.writableLength = 1;
  screen.line("first");
  screen.note(["a note"]);
  for (const line of numbered(18, "x".repeat(1 << 20))) screen.line(line);
  await pass();
  expect(terminal.writes).toBe(0);
  terminal.writableLength = 0;
  await pass();
  expect(terminal.shown.map((line) => line.replace(/^x+/, "x"))).toEqual([
    "first",
    "a note",
    ...numbered(16, "x"),
    "2 lines dropped: the output is not being read fast enough",
    ...table,
  ]);
});

test("the final status table shows the state from before the shutdown", async () => {
  const { terminal, screen, table } = open(24, 120);
  await pass();
  screen.freezeTable();
  vi.mocked(reportOf).mockClear();
  screen.line("Stopped");
  await pass();
  screen.close();
  expect(reportOf).not.toHaveBeenCalled();
  expect(terminal.shown).toEqual(["Stopped", ...table]);
});

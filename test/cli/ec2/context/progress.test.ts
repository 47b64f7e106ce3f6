import { EventEmitter } from "node:events";
import { afterEach, beforeEach, describe, expect, test, vi } from "vitest";
import { elapsedText, TaskDisplay } from "../../../../cli/ec2/context/progress.ts";

beforeEach(() => {
  vi.useFakeTimers();
  vi.stubEnv("NO_COLOR", "1");
});
afterEach(() => {
  vi.unstubAllEnvs();
  vi.useRealTimers();
});

/** Returns a progress display that runs on fake timers, together with its captured output. */
function display({ isTTY = false, rows = 24, columns = 0 } = {}) {
  const written: string[] = [];
  const stream = { isTTY, rows, columns, writableLength: 0, write: (text: string) => written.push(text) };
  const progress = new TaskDisplay(stream, Date.now);
  return { progress, written, stream, text: () => written.join("") };
}

const sleep = (ms: number) => new Promise<void>((resolve) => setTimeout(resolve, ms));

/** Runs virtual time until `work` has settled. */
async function settled<T>(work: Promise<T>): Promise<T> {
  let done = false;
  const end = () => {
    done = true;
  };
  work.then(end, end);
  while (!done) await vi.advanceTimersByTimeAsync(10);
  return await work;
}

describe("progress without a terminal", () => {
  test("without a terminal, each task prints one line with its duration when it finishes", async () => {
    const { progress, text } = display();
    const result = progress.task("create network interface of A", async (note) => {
      await sleep(3200);
      note("eni-0a");
      return 7;
    });
    await vi.advanceTimersByTimeAsync(3100);
    expect(text()).toBe("");
    expect(await settled(result)).toBe(7);
    progress.line("All there.");
    progress.close();
    expect(text()).toBe("    3.2 s  create network interface of A (eni-0a)\nAll there.\n");
  });

  test("a failed task prints FAILED and rethrows the error", async () => {
    const { progress, text } = display();
    const failing = progress.task("create volume of B", () => Promise.reject(new Error("no capacity")));
    await expect(settled(failing)).rejects.toThrow("no capacity");
    expect(text()).toBe("    0.0 s  FAILED: create volume of B\n");
  });

  test("a long-running task prints a progress line with its latest status every ten seconds", async () => {
    const { progress, text } = display();
    const waiting = progress.task("wait for a leader", async (note) => {
      note("no node answers yet");
      await sleep(15_000);
      note("C is behind");
      await sleep(10_000);
    });
    await settled(waiting);
    progress.close();
    expect(text().split("\n")).toEqual([
      "   10.0 s  ... wait for a leader (no node answers yet)",
      "   20.0 s  ... wait for a leader (C is behind)",
      "   25.0 s  wait for a leader (C is behind)",
      "",
    ]);
  });

  test("closing the display lists unfinished tasks once, and nothing is printed afterwards", async () => {
    const { progress, text } = display();
    const late = progress.task("terminate A", () => sleep(60_000));
    await vi.advanceTimersByTimeAsync(2000);
    progress.close();
    progress.close();
    const atClose = text();
    expect(atClose).toBe("    2.0 s  not finished: terminate A\n");
    await settled(late);
    expect(text()).toBe(atClose);
  });

  test("without a terminal, control characters are escaped and no colour is used", async () => {
    vi.stubEnv("NO_COLOR", "");
    const { progress, text } = display();
    await progress.task("evil\u001b[2J\n", async (note) => note("\u0007"));
    progress.line("x\u001b[31m");
    expect(text()).toBe("    0.0 s  evil\\u001b[2J\\n (\\u0007)\nx\\u001b[31m\n");
  });

  test("tasks continue after the output fails with EPIPE", async () => {
    const events = new EventEmitter();
    const stream = {
      write: () => events.emit("error", new Error("EPIPE")),
      on: (event: "error", listener: () => void) => events.on(event, listener),
    };
    const progress = new TaskDisplay(stream, Date.now);
    expect(await progress.task("create", async () => 1)).toBe(1);
  });
});

describe("progress on a terminal", () => {
  test("on a terminal, running tasks are shown below finished tasks", async () => {
    const { progress, written } = display({ isTTY: true });
    const first = progress.task("create A", () => sleep(1000));
    const second = progress.task("create B", () => sleep(2000));
    await vi.advanceTimersByTimeAsync(500);
    expect(screen(written)).toEqual(["    0.5 s  ⠴ create A", "    0.5 s  ⠴ create B"]);
    await settled(first);
    expect(screen(written)).toEqual(["    1.0 s  create A", expect.stringMatching(/1\.0 s {2}. create B$/)]);
    progress.line("Half.");
    await settled(second);
    progress.close();
    expect(screen(written)).toEqual(["    1.0 s  create A", "Half.", "    2.0 s  create B"]);
  });

  test("a running task's line is cut to the terminal's width, and printed in full when it finishes", async () => {
    const { progress, written } = display({ isTTY: true, columns: 40 });
    const title = "wait for a leader and for all nodes, which takes a while";
    const task = progress.task(title, () => sleep(500));
    await vi.advanceTimersByTimeAsync(300);
    const drawn = screen(written).filter((line) => line.includes("wait for"));
    expect(drawn).toEqual([expect.stringMatching(/^ +0\.\d s {2}\S wait for a leader/)]);
    for (const line of drawn) expect(line.length).toBeLessThan(40);
    await settled(task);
    expect(written.join("")).toContain(title);
    progress.close();
  });

  test("the progress display loses no line when more tasks run than the terminal has rows", async () => {
    const { progress, written } = display({ isTTY: true, rows: 4 });
    const tasks = ["a", "b", "c", "d", "e", "f"].map((name, at) =>
      progress.task(name, () => sleep(300 * at)),
    );
    await settled(Promise.all(tasks));
    progress.close();
    expect(screen(written).map((line) => line.at(-1))).toEqual(["a", "b", "c", "d", "e", "f"]);
  });

  test("nothing is drawn while no task runs, or while the terminal's output is blocked", async () => {
    const { progress, written, stream } = display({ isTTY: true });
    await vi.advanceTimersByTimeAsync(1000);
    expect(written).toEqual([]);
    const running = progress.task("create A", () => sleep(2000));
    stream.writableLength = 1;
    const before = written.length;
    await vi.advanceTimersByTimeAsync(1000);
    expect(written).toHaveLength(before);
    stream.writableLength = 0;
    await vi.advanceTimersByTimeAsync(200);
    expect(written.length).toBeGreaterThan(before);
    await settled(running);
  });

  test.each([
    ["", true],
    ["1", false],
  ])("with NO_COLOR=%j, the progress output is coloured: %s", async (value, isColored) => {
    vi.stubEnv("NO_COLOR", value);
    const { progress, text } = display({ isTTY: true });
    await progress.task("create A", () => Promise.reject(new Error("no"))).catch(() => {});
    expect(text().includes("\u001b[31mFAILED: create A\u001b[39m")).toBe(isColored);
  });
});

test.each([
  [0, "0.0 s"],
  [-5, "0.0 s"],
  [3249, "3.2 s"],
  [59_949, "59.9 s"],
  [59_950, "1 m 00 s"],
  [125_000, "2 m 05 s"],
  [3_725_000, "62 m 05 s"],
])("a duration of %i ms is printed as %s", (ms, text) => {
  expect(elapsedText(ms)).toBe(text);
});

/** Matches one token of terminal output: cursor up, another control sequence, a line ending, or text. */
const TOKENS = /\p{Cc}\[(\d+)A|\p{Cc}\[\??\d*[a-zA-Z]|\n|\r|\P{Cc}+/gu;

/** Returns the lines that a terminal would show after `written`. Emulates newlines, cursor up and erase below. */
function screen(written: readonly string[]): string[] {
  const rows: string[] = [""];
  let at = 0;
  for (const [token, up] of written.join("").matchAll(TOKENS)) {
    if (up !== undefined) at -= Number(up);
    else if (token === "\u001b[J") rows.splice(at, rows.length, "");
    else if (token === "\n") rows[++at] ??= "";
    else if (token !== "\r" && !token.startsWith("\u001b")) rows[at] += token;
    if (at < 0) throw new Error("moved above what was written");
  }
  return rows.filter((row) => row !== "");
}

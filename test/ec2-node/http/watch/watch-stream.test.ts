import { expect, onTestFinished, test, vi } from "vitest";
import { StateLine } from "../../../../ec2-node/http/watch/state-line.ts";
import { SHORT_LINE_BYTES, UnsentLines } from "../../../../ec2-node/http/watch/unsent-lines.ts";
import { WatchStream } from "../../../../ec2-node/http/watch/watch-stream.ts";
import { serve } from "./support.ts";

/** A line of a little over 100 kB. */
function lineAt(index: number, bytes = 75_000): StateLine {
  const row = { key: "x", value: new Uint8Array(bytes), flags: 0, createRevision: 1, modifyRevision: index };
  return new StateLine({ ...row, version: index }, index);
}

/** A stream whose reader takes bytes only at `read`. */
function stalled(first: StateLine, unsent = new UnsentLines(), isEncrypted = false) {
  const events: string[] = [];
  const written: (Buffer | string)[] = [];
  let onSent: (() => void) | undefined;
  const stream = new WatchStream({
    waitMs: 600_000,
    unsent,
    onReady: () => events.push("ready"),
    onEnd: () => events.push("left"),
    onClose: () => undefined,
  });
  onTestFinished(stream.close);
  expect(stream.begin(first, first.index)).toBe(true);
  stream.start({
    takesChunks: true,
    isEncrypted,
    write(bytes, done) {
      written.push(bytes);
      onSent = done;
    },
    end: (isLast) => events.push(isLast ? "last" : "end"),
    destroy: () => events.push("cut"),
  });
  const read = (): void => {
    for (let done = onSent; done !== undefined; done = onSent) {
      onSent = undefined;
      done();
    }
  };
  const check = (count: number): void => {
    for (let at = 0; at < count; at++) stream.check();
  };
  return { stream, events, written, read, check };
}

test("a reader that is briefly busy skips states, and its stream goes on", () => {
  const { stream, events, written, read, check } = stalled(lineAt(1));
  stream.offer(lineAt(2));
  stream.offer(lineAt(3));
  check(1);
  expect(written).toHaveLength(2);
  read();
  check(10);
  expect(events).toEqual(["ready"]);
});

test("a reader that stays behind gets the rest of its line, and then the end", () => {
  const { stream, events, read, check } = stalled(lineAt(1));
  check(10);
  expect(events).toEqual([]);
  stream.offer(lineAt(2, 1));
  check(2);
  expect(events).toEqual(["left"]);
  read();
  expect(events).toEqual(["left", "last"]);
});

test("a reader that never takes its line is disconnected", () => {
  const { events, check } = stalled(lineAt(1));
  check(120);
  expect(events).toEqual([]);
  check(1);
  expect(events).toEqual(["left", "cut"]);
});

test("a TLS socket holds only a piece of a long line", () => {
  const line = lineAt(1);
  const { written, read } = stalled(line, new UnsentLines(), true);
  expect(written.at(-1)).toHaveLength(SHORT_LINE_BYTES);
  read();
  expect(written.join("")).toBe(line.chunk.toString());
});

test("a shared line counts once, and only lagging readers make room for another", () => {
  const unsent = new UnsentLines(250_000);
  const [first, second, third] = [lineAt(1), lineAt(2), lineAt(3)];
  const old = Array.from({ length: 100 }, () => stalled(first, unsent));
  const recent = stalled(second, unsent);
  const quick = stalled(lineAt(0, 1), unsent);
  quick.read();
  expect(quick.stream.offer(third)).toBe(false);
  for (const { stream } of [...old, recent]) stream.offer(third);
  expect(quick.stream.offer(third)).toBe(true);
  expect(old.every(({ events }) => events.includes("cut"))).toBe(true);
  expect(recent.events).toEqual([]);
});

test("without memory a new stream is refused, and an open one gets its line later", async () => {
  vi.useFakeTimers({ toFake: ["setInterval", "clearInterval"] });
  onTestFinished(() => void vi.useRealTimers());
  const unsent = new UnsentLines(150_000);
  const { ask, set, waiting } = await serve({ unsent });
  const reader = ask("x?stream");
  await reader.reaches(2);
  const other = stalled(lineAt(1), unsent);
  set("x", "2".repeat(75_000));
  expect(await ask("x?stream").status()).toBe(429);
  await waiting(1);
  expect(reader.values).toEqual(["1"]);
  other.read();
  vi.advanceTimersByTime(1_000);
  await reader.reaches(3);
});

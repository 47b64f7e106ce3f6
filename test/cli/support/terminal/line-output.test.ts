import { PassThrough, Writable } from "node:stream";
import { text } from "node:stream/consumers";
import { expect, test } from "vitest";
import { LineOutput } from "../../../../cli/support/terminal/line-output.ts";

const notice = (lines: number) => `${lines} lines dropped`;

/** Returns a stream that completes no write until `release` is called. */
function stuckStream(): { stream: Writable; taken: string[]; release(): void } {
  const taken: string[] = [];
  let waiting: (() => void) | null = null;
  let open = false;
  const stream = new Writable({
    decodeStrings: false,
    write(chunk: string, _encoding, done) {
      taken.push(chunk);
      if (open) done();
      else waiting = done;
    },
  });
  return {
    stream,
    taken,
    release() {
      open = true;
      waiting?.();
    },
  };
}

test("`LineOutput` writes lines in order", async () => {
  const stream = new PassThrough();
  const output = new LineOutput(stream, 1000, notice);
  output.write("a");
  output.write("b");
  expect(await text(stream.end())).toBe("a\nb\n");
});

test("with a stalled reader, lines are dropped and counted, and memory stays bounded", async () => {
  const { stream, taken, release } = stuckStream();
  const output = new LineOutput(stream, 1000, notice);
  for (let i = 0; i < 500; i++) output.write("x".repeat(99));
  expect(stream.writableLength).toBeLessThanOrEqual(1100);
  release();
  await output.flush(1000);
  output.write("later");
  await output.flush(1000);
  const lines = taken.join("").trimEnd().split("\n");
  const kept = lines.filter((line) => line.startsWith("x")).length;
  expect(lines.slice(kept)).toEqual([`${500 - kept} lines dropped`, "later"]);
});

test("`LineOutput.flush` returns after its timeout if the reader is stalled", async () => {
  const { stream } = stuckStream();
  const output = new LineOutput(stream, 1000, notice);
  output.write("a");
  await output.flush(10);
});

test("writing after the reader has closed the pipe does not throw", async () => {
  const stream = new PassThrough();
  const output = new LineOutput(stream, 1000, notice);
  stream.destroy(Object.assign(new Error("write EPIPE"), { code: "EPIPE" }));
  await new Promise((resolve) => setImmediate(resolve));
  output.write("a");
  await output.flush(1000);
});

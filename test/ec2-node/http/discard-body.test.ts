import { Readable } from "node:stream";
import { finished } from "node:stream/promises";
import { setImmediate as nextTurn } from "node:timers/promises";
import { expect, test } from "vitest";
import { discardBody } from "../../../ec2-node/http/discard-body.ts";

const bodyOf = (chunks: number) => Readable.from(Array.from({ length: chunks }, () => Buffer.alloc(1)));

test("refused bodies are read to their end, but only a few chunks in each turn of the event loop", async () => {
  const bodies = Array.from({ length: 100 }, () => bodyOf(10));
  let read = 0;
  for (const body of bodies) {
    discardBody(body);
    body.on("data", () => read++);
  }
  await nextTurn();
  for (let turn = 0; turn < 20; turn++) {
    const before = read;
    await nextTurn();
    expect(read - before).toBeLessThanOrEqual(16);
  }
  expect(read).toBeLessThan(1000);
  await Promise.all(bodies.map((body) => finished(body)));
  expect(read).toBe(1000);
});

test("refused bodies that stall or fail do not hold up another", async () => {
  for (let count = 0; count < 50; count++) {
    const stalled = new Readable({ read() {} }).on("error", () => undefined);
    stalled.push("x");
    discardBody(stalled);
    if (count % 2 === 0) stalled.once("data", () => stalled.destroy(new Error("reset")));
  }
  const body = bodyOf(100);
  discardBody(body);
  await finished(body);
  expect(body.readableEnded).toBe(true);
});

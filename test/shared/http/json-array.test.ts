import * as fc from "fast-check";
import { afterEach, beforeEach, describe, expect, test, vi } from "vitest";
import type { JsonItems } from "../../../shared/http/json-array.ts";
import { jsonArrayBody } from "../../../shared/http/json-array.ts";
import { Pacer } from "../../../shared/http/pacer.ts";

function* from(items: readonly (string | null)[]): JsonItems {
  for (const item of items) yield item;
}

async function read(body: string | ReadableStream<Uint8Array> | null): Promise<string | null> {
  if (body === null || typeof body === "string") return body;
  const pieces: Uint8Array[] = [];
  for await (const piece of body) pieces.push(piece);
  // Some servers would take an empty chunk for the end of the body.
  expect(pieces.every(({ length }) => length > 0)).toBe(true);
  return Buffer.concat(pieces).toString();
}

describe("a streamed JSON array", () => {
  test("`jsonArrayBody` returns a string for a short array, and null for an empty array", () => {
    expect(jsonArrayBody(from(["1", '"a"', "{}"]), new Pacer())).toBe('[1,"a",{}]');
    expect(jsonArrayBody(from([]), new Pacer())).toBeNull();
  });

  test("`jsonArrayBody` can wrap the array in an enclosing object", async () => {
    const around = { before: '{"log":', behind: ',"end":1}' };
    expect(jsonArrayBody(from([]), new Pacer(), around)).toBe('{"log":[],"end":1}');
    expect(jsonArrayBody(from(["1", "2"]), new Pacer(), around)).toBe('{"log":[1,2],"end":1}');
    const many = Array.from({ length: 600 }, (_, i) => String(i));
    expect(await read(jsonArrayBody(from(many), new Pacer(), around))).toBe(`{"log":[${many}],"end":1}`);
  });

  test("`jsonArrayBody` reports its work to the event loop `Pacer` by size, so one large item counts as many small ones", () => {
    const pacer = new Pacer();
    const done = vi.spyOn(pacer, "done");
    jsonArrayBody(from([JSON.stringify("v".repeat(1 << 20))]), pacer);
    expect(done.mock.calls[0]![0]).toBeGreaterThan(1000);
  });

  test.each([
    ["many items", Array.from({ length: 5000 }, (_, i) => String(i))],
    ["exactly one chunk of items", Array.from({ length: 256 }, (_, i) => String(i))],
    ["exactly two chunks of items", Array.from({ length: 512 }, (_, i) => String(i))],
    ["large items", Array.from({ length: 5 }, (_, i) => JSON.stringify("\u00e4".repeat(100_000 + i)))],
    ["many empty iterator steps between two items", ['"first"', ...Array<null>(3000).fill(null), '"last"']],
    ["many empty iterator steps at the end", ['"first"', ...Array<null>(3000).fill(null)]],
  ])("`jsonArrayBody` streams the complete array: %s", async (_what, items) => {
    const body = jsonArrayBody(from(items), new Pacer());
    expect(body).toBeInstanceOf(ReadableStream);
    expect(await read(body)).toBe(`[${items.filter((item) => item !== null).join(",")}]`);
  });

  test("`jsonArrayBody` produces the complete array for random items", { tags: "long" }, async () => {
    const item = fc.oneof(
      { weight: 5, arbitrary: fc.constant(null) },
      { weight: 5, arbitrary: fc.nat().map(String) },
      { weight: 1, arbitrary: fc.nat(200_000).map((length) => JSON.stringify("v".repeat(length))) },
    );
    await fc.assert(
      fc.property(fc.array(item, { maxLength: 700, size: "max" }), async (rest) => {
        const items = ["0", ...rest];
        const text = await read(jsonArrayBody(from(items), new Pacer()));
        expect(text === `[${items.filter((one) => one !== null).join(",")}]`).toBe(true);
      }),
      { numRuns: 30 },
    );
  });

  test("a streamed array is produced lazily, and closes its iterator when it is cancelled", async () => {
    let made = 0;
    let isOver = false;
    function* items(): JsonItems {
      try {
        for (;;) yield String(made++);
      } finally {
        isOver = true;
      }
    }
    const body = jsonArrayBody(items(), new Pacer()) as ReadableStream<Uint8Array>;
    await new Promise((resolve) => setTimeout(resolve, 5));
    expect(made).toBe(256);
    const reader = body.getReader();
    await reader.read();
    await reader.cancel();
    expect(isOver).toBe(true);
    expect(made).toBe(256);
  });

  test("a streamed array fails if its iterator throws, so that a partial list never looks complete", async () => {
    function* items(): JsonItems {
      for (let i = 0; i < 300; i++) yield "1";
      throw new Error("the disk is gone");
    }
    const pacer = new Pacer();
    await expect(read(jsonArrayBody(items(), pacer))).rejects.toThrow("the disk is gone");
    await pacer.turn();
  });
});

describe("a pacer", () => {
  beforeEach(() => void vi.useFakeTimers());
  afterEach(() => void vi.useRealTimers());

  /** Lets pending microtasks run, without yielding to the next event loop task. */
  const thisTask = async () => {
    for (let i = 0; i < 100; i++) await Promise.resolve();
  };

  test("`Pacer` resumes waiting tasks one at a time, in order, and only a few per event loop turn", async () => {
    const pacer = new Pacer();
    const order: number[] = [];
    let atOnce = 0;
    const work = async (i: number) => {
      await pacer.turn();
      expect(++atOnce).toBe(1);
      order.push(i);
      atOnce--;
      pacer.done(256);
    };
    const all = Promise.all(Array.from({ length: 6 }, (_, i) => work(i)));
    await thisTask();
    expect(order).toEqual([0, 1]);
    vi.advanceTimersToNextTimer();
    await thisTask();
    expect(order).toEqual([0, 1, 2, 3]);
    vi.advanceTimersToNextTimer();
    await thisTask();
    await all;
    expect(order).toHaveLength(6);
  });

  test("`Pacer` does not make a short task yield to the event loop", async () => {
    const pacer = new Pacer();
    for (let i = 0; i < 100; i++) {
      await pacer.turn();
      pacer.done(1);
    }
    vi.advanceTimersToNextTimer();
    await thisTask();
    expect(vi.getTimerCount()).toBe(0);
  });
});

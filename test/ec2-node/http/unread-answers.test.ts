import { afterEach, beforeEach, expect, test, vi } from "vitest";
import { nodeHttpHost } from "../../../ec2-node/http/http-host.ts";
import { UnreadAnswers } from "../../../ec2-node/http/unread-answers.ts";

const PIECE = 64 * 1024;

beforeEach(() => void vi.useFakeTimers({ toFake: ["setTimeout", "clearTimeout", "performance"] }));
afterEach(() => void vi.useRealTimers());

/** Readers of `count` lists of one piece, with memory for five pieces. `made` has the lists whose piece was made. */
function lists(count: number) {
  const unread = new UnreadAnswers({ mostBytes: 16 * PIECE });
  const made: number[] = [];
  const readers = Array.from({ length: count }, (_, list) => {
    const pull = (controller: ReadableStreamDefaultController) => {
      made.push(list);
      controller.enqueue(new Uint8Array(PIECE));
    };
    const stream = new ReadableStream({ pull }, { highWaterMark: 0 });
    return unread.admit(nodeHttpHost.respond(stream, { status: 200, headers: {} })).body!.getReader();
  });
  for (const reader of readers) void reader.read();
  return { made, readers };
}

test("lists that wait for memory go on in order, as soon as it is free", async () => {
  const { made } = lists(100);
  await vi.advanceTimersByTimeAsync(0);
  expect(made).toHaveLength(5);
  await vi.advanceTimersByTimeAsync(1_000);
  expect(made).toEqual(Array.from({ length: 100 }, (_, list) => list));
  expect(vi.getTimerCount()).toBe(0);
});

test("a list that is cancelled gives up its place", async () => {
  const { made, readers } = lists(20);
  await Promise.all(readers.slice(5, 15).map((reader) => reader.cancel()));
  await vi.advanceTimersByTimeAsync(50);
  expect(made.slice(5)).toEqual([15, 16, 17, 18, 19]);
});

import type { Socket } from "node:net";
import { afterEach, beforeEach, expect, test, vi } from "vitest";
import { nodeHttpHost } from "../../../ec2-node/http/http-host.ts";
import { UnreadAnswers } from "../../../ec2-node/http/unread-answers.ts";

const PIECE = 64 * 1024;

beforeEach(() => {
  vi.useFakeTimers({ toFake: ["setTimeout", "clearTimeout", "setInterval", "clearInterval", "performance"] });
});
afterEach(() => void vi.useRealTimers());

/**
 * Starts reading `count` list responses of one chunk each, with memory for five chunks. `made` records the lists that have
 * produced their chunk.
 */
function lists(count: number) {
  const unread = new UnreadAnswers({ maxBytes: 16 * PIECE });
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

test("key listings that were paused at the memory limit resume in order as soon as memory is free", async () => {
  const { made } = lists(100);
  await vi.advanceTimersByTimeAsync(0);
  expect(made).toHaveLength(5);
  await vi.advanceTimersByTimeAsync(1_000);
  expect(made).toEqual(Array.from({ length: 100 }, (_, list) => list));
  expect(vi.getTimerCount()).toBe(0);
});

test("a cancelled key listing is removed from the queue of responses that wait for memory", async () => {
  const { made, readers } = lists(20);
  await Promise.all(readers.slice(5, 15).map((reader) => reader.cancel()));
  await vi.advanceTimersByTimeAsync(50);
  expect(made.slice(5)).toEqual([15, 16, 17, 18, 19]);
});

/** A connection with `writableLength` bytes that its client has not read. */
function connection(writableLength: number, rest: { readonly encrypted?: true } = {}) {
  const socket = {
    ...rest,
    writableLength,
    timeout: 0,
    setTimeout(ms: number) {
      socket.timeout = ms;
    },
  };
  return socket as typeof socket & Socket;
}

test("when response buffers are full, only clients with unread response bytes get a shorter socket timeout", async () => {
  const unread = new UnreadAnswers({ maxBytes: 16 * PIECE, timeoutMs: 120_000, shortTimeoutMs: 5000 });
  const [stalled, reading, queued] = [connection(8 * PIECE), connection(PIECE), connection(0)];
  for (const socket of [stalled, reading, queued]) unread.begin(socket, new ReadableStream());
  await vi.advanceTimersByTimeAsync(1000);
  expect([stalled.timeout, reading.timeout, queued.timeout]).toEqual([5000, 5000, 120_000]);
  // The reading client has consumed its chunk, and now waits for memory for the next chunk.
  Object.assign(reading, { writableLength: 0 });
  await vi.advanceTimersByTimeAsync(1000);
  expect([stalled.timeout, reading.timeout]).toEqual([5000, 120_000]);
});

test("at the memory limit, a response that shares another client's buffer is still sent, except over TLS", () => {
  const unread = new UnreadAnswers({ maxBytes: 3 * PIECE });
  const statusOf = (body: Uint8Array, socket = connection(0)) =>
    unread.admit(nodeHttpHost.respond(body, { status: 200, headers: {} }), socket).status;
  const shared = new Uint8Array(4 * PIECE);
  expect([statusOf(shared), statusOf(shared), statusOf(shared.slice())]).toEqual([200, 200, 429]);
  expect(statusOf(shared, connection(0, { encrypted: true }))).toBe(429);
});

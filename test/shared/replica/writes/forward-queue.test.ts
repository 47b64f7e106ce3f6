import { expect, test } from "vitest";
import type { Forward } from "../../../../shared/replica/messages.ts";
import { ForwardQueue } from "../../../../shared/replica/writes/forward-queue.ts";

function forward(from: string, call: number, ...sequences: number[]): Forward {
  const commands = sequences.map((sequence) => ({
    sequence,
    floor: 1,
    schema: 1,
    bytes: new Uint8Array(1000),
  }));
  return { type: "Forward", from, to: "A", boot: 1, call, commands };
}

/** Empties the queue, and describes each response. */
function responses(queue: ForwardQueue): string[] {
  const texts: string[] = [];
  while (!queue.isEmpty) {
    const done = queue.proposeNext((_, { sequence }) => ({ sequence, outcome: "applied" }));
    if (done)
      texts.push(`${done.forward.from}${done.forward.call}: ${done.results.map(({ sequence }) => sequence)}`);
  }
  return texts;
}

test("a command that is resent while it waits is queued once", () => {
  const queue = new ForwardQueue(() => 1e6);
  queue.add(forward("B", 1, 1, 2, 3), [{ sequence: 1, outcome: "applied" }]);
  for (const message of [forward("B", 2, 2, 3), forward("C", 1, 2), forward("B", 3, 3, 4)])
    queue.add(message, []);
  expect(responses(queue)).toEqual(["B1: 1,2,3", "C1: 2", "B3: 4"]);
  queue.add(forward("B", 4, 2), []);
  expect(responses(queue)).toEqual(["B4: 2"]);
});

test("messages are dropped while the queue is full", () => {
  const queue = new ForwardQueue(() => 2000);
  for (const round of [0, 10]) {
    for (const call of [1, 2, 3]) queue.add(forward("B", call, round + call), []);
    expect(responses(queue)).toHaveLength(2);
  }
});

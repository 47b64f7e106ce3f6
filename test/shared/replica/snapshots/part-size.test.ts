import { expect, test } from "vitest";
import { MAX_PART_BYTES, PartSize } from "../../../../shared/replica/snapshots/snapshot-receiver.ts";

/** Returns the sizes of the next twenty snapshot parts on a link with the given bandwidth and round trip. */
function sizes(size: PartSize, bytesPerMs: number, roundTripMs: number): number[] {
  return Array.from({ length: 20 }, () => {
    const { bytes } = size;
    size.recordPart(roundTripMs + bytes / bytesPerMs);
    return bytes;
  });
}

test.each([1, 200])(
  "on a fast link with a round trip of %i ms, the fifth snapshot part has the maximum size",
  (roundTripMs) => {
    expect(sizes(new PartSize(), 100_000, roundTripMs).indexOf(MAX_PART_BYTES)).toBe(4);
  },
);

test("at 2 Mbit/s, snapshot parts stay small enough not to delay heartbeats for long", () => {
  expect(Math.max(...sizes(new PartSize(), 250, 1))).toBe(32 << 10);
});

test("the snapshot part size adapts when the link slows down or its round trip grows", () => {
  const size = new PartSize();
  sizes(size, 100_000, 1);
  expect(sizes(size, 250, 1).at(-1)).toBeLessThanOrEqual(32 << 10);
  expect(sizes(size, 100_000, 300).at(-1)).toBe(MAX_PART_BYTES);
});

import { expect, test } from "vitest";
import type { KeyChange } from "../../../../shared/store/keys/key-state.ts";
import { readSegment, SegmentWriter } from "../../../../shared/store/tables/change-segment.ts";
import { utf8 } from "../support.ts";

const LARGEST = 2 ** 53 - 1;

function change(key: string, revision: number, numbers: Partial<KeyChange> = {}): KeyChange {
  const first = { previousRevision: 0, version: 1, valueOffset: 0, valueLength: 0, createRevision: revision };
  return { key, keyBytes: utf8(key), revision, flags: 0, extra: null, ...first, ...numbers };
}

test("the largest change still fits into a segment that is one byte short of full", () => {
  const writer = new SegmentWriter();
  const written: KeyChange[] = [];
  const add = (next: KeyChange): void => {
    expect(writer.isFull).toBe(false);
    writer.add({ ...next, keys: next.keyBytes, keyOffset: 0, keyLength: next.keyBytes.length });
    written.push(next);
  };
  // A change takes seven one-byte numbers, one or two bytes for the key's length, and the key: here 508 or 31 bytes.
  for (let at = 1; at <= 8; at++) add(change(`${at}`.repeat(499), at));
  add(change("9".repeat(23), 9));
  const numbers = { version: LARGEST, valueOffset: LARGEST, valueLength: LARGEST, flags: LARGEST };
  add(change("k".repeat(512), LARGEST, { ...numbers, previousRevision: 1, createRevision: 1 }));
  expect(writer.isFull).toBe(true);
  const { first, last, bytes } = writer.finish();
  expect([first, last]).toEqual([1, LARGEST]);
  expect(bytes.length).toBe(4095 + 7 * 8 + 2 + 512);
  expect(readSegment(bytes)).toEqual(written);
});

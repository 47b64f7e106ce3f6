import { joinBytes } from "../util/join-bytes.ts";

/** A line of a file, without its line end. */
export interface SegmentLine {
  /** The line number, from 1. */
  readonly number: number;
  readonly bytes: Uint8Array;
  /**
   * `cut`: the file ends in the middle of the line. `too long`: the line exceeds `maxLineBytes`, and the rest of the file is
   * not read.
   */
  readonly end: "whole" | "cut" | "too long";
}

/**
 * The maximum line length, far above any record's size. Reading stops at a longer line, because no node wrote it and it may
 * be endless.
 */
export const maxLineBytes = 1 << 23;

const newline = 0x0a;

/** Splits a file into lines, and yields them chunk by chunk. A line's bytes are valid only until the next chunk is read. */
export async function* segmentLines(
  chunks: AsyncIterable<Uint8Array>,
): AsyncIterable<readonly SegmentLine[]> {
  let number = 0;
  let rest: Uint8Array[] = [];
  let restBytes = 0;
  for await (const chunk of chunks) {
    const lines: SegmentLine[] = [];
    let start = 0;
    for (let end = chunk.indexOf(newline); end >= 0; end = chunk.indexOf(newline, start)) {
      const part = chunk.subarray(start, end);
      const bytes = rest.length > 0 ? joinBytes([...rest, part]) : part;
      lines.push({ number: ++number, bytes, end: "whole" });
      rest = [];
      restBytes = 0;
      start = end + 1;
    }
    if (start < chunk.length) rest.push(chunk.slice(start));
    restBytes += chunk.length - start;
    const isTooLong = restBytes > maxLineBytes;
    if (isTooLong) lines.push({ number: ++number, bytes: joinBytes(rest), end: "too long" });
    yield lines;
    if (isTooLong) return;
  }
  if (rest.length > 0) yield [{ number: ++number, bytes: joinBytes(rest), end: "cut" }];
}

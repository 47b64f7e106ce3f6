import { crc32c } from "../storage/crc32c.ts";
import { fieldsOf, isCount, parseJson } from "../util/json.ts";
import { hashText } from "./content-hash.ts";
import type { Unnumbered } from "./records.ts";

/**
 * Encodes records as lines of text. Each line ends with a checksum over the line and the previous line's checksum, so a
 * changed, removed, added or moved line is detected. The chain restarts in each file, and a file's first line holds the
 * previous file's last checksum.
 */

/** The length of the checksum suffix `,"crc":"01234567"}` that ends each line. */
const sealBytes = 18;

const utf8 = new TextEncoder();

/** The position in a recording at which the next record is written. */
export interface Position {
  /**
   * The number of the newest file, or 0 if there is no file. A new writer starts the next file, because its first record is
   * a file header.
   */
  readonly segment: number;
  readonly seq: number;
  /** The checksum of the last line, or null if no line has been written yet. */
  readonly crc: string | null;
}

/** Serialises records as lines, and gives each line a sequence number and a chained checksum. */
export class LineWriter {
  /** The number of the current file. Each file header record increments it. */
  segment: number;
  #seq: number;
  #crc: string | null;

  constructor({ segment, seq, crc }: Position) {
    this.segment = segment;
    this.#seq = seq;
    this.#crc = crc;
  }

  /** Returns the records as text, with one newline-terminated line for each record. */
  write(records: readonly Unnumbered[]): string {
    return records.map((record) => this.#line(record)).join("");
  }

  #line(record: Unnumbered): string {
    const seq = this.#seq++;
    let before = this.#crc;
    let placed: object = { seq, ...record };
    if ("format" in record) {
      before = null;
      const { wall, at, event, state, ...rest } = record;
      placed = { seq, wall, at, event, ...rest, segment: ++this.segment, after: this.#crc, state };
    }
    const open = JSON.stringify(placed).slice(0, -1);
    this.#crc = hashText(crc32c(utf8.encode(open), numberOf(before)));
    return `${open},"crc":"${this.#crc}"}\n`;
  }
}

/** A line whose checksum proves that it follows the line before. */
interface ReadLine {
  /** The line's parsed JSON, which is not validated yet. `recordProblem` in records.ts validates it. */
  readonly value: unknown;
  readonly crc: string;
}

/**
 * Verifies a line's checksum and parses the line. Returns null on a mismatch. `before` is the previous line's checksum, or
 * null for a file's first line.
 */
export function readLine(line: Uint8Array, before: string | null): ReadLine | null {
  const crc = sealOf(line);
  if (crc === null) return null;
  const expected = crc32c(line, numberOf(before), 0, line.length - sealBytes);
  return hashText(expected) === crc ? { value: parseJson(line), crc } : null;
}

/** Returns a line's sequence number and checksum without verifying them, or null if the line is not a record. */
export function placeOf(line: Uint8Array): { readonly seq: number; readonly crc: string } | null {
  const crc = sealOf(line);
  const { seq } = fieldsOf(crc === null ? undefined : parseJson(line));
  return crc !== null && isCount(seq) ? { seq, crc } : null;
}

function numberOf(crc: string | null): number {
  return crc === null ? 0 : Number.parseInt(crc, 16);
}

function sealOf(line: Uint8Array): string | null {
  const end = String.fromCharCode(...line.subarray(-sealBytes));
  return /^,"crc":"([0-9a-f]{8})"\}$/.exec(end)?.[1] ?? null;
}

import { crc32c } from "../storage/crc32c.ts";
import { fieldsOf, isCount, parseJson } from "../util/json.ts";
import { hashText } from "./content-hash.ts";
import type { Unnumbered } from "./records.ts";

/**
 * A record as a line. Each line ends with a checksum over itself and the checksum of the line before, so a line that was
 * changed, removed, added or moved is found. The chain begins again with each file, whose first line names the last
 * checksum of the file before.
 */

/** `,"crc":"01234567"}` at the end of each line. */
const sealBytes = 18;

const utf8 = new TextEncoder();

/** Where the next record goes. */
export interface Position {
  /** Number of the newest file, 0 when there is none. A writer's first record is an opener, which begins the next file. */
  readonly segment: number;
  readonly seq: number;
  /** Checksum of the last line; null before the very first. */
  readonly crc: string | null;
}

/** Numbers records and chains them. */
export class LineWriter {
  /** Number of the file that the last opener began. */
  segment: number;
  #seq: number;
  #crc: string | null;

  constructor({ segment, seq, crc }: Position) {
    this.segment = segment;
    this.#seq = seq;
    this.#crc = crc;
  }

  /** The records' lines, each with its line end. */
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
  /** Parsed JSON; records.ts says whether it is a record. */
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

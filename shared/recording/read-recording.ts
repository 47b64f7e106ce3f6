import { RaftLiteError } from "../errors.ts";
import type { Evidence } from "./evidence.ts";
import type { Where } from "./findings.ts";
import { whereOf } from "./findings.ts";
import { placeOf, readLine } from "./record-line.ts";
import type { FileHeader, FlightRecord } from "./records.ts";
import { foreignVersion, isFileHeader, RECORDING_VERSION, recordProblem } from "./records.ts";
import type { SegmentLine } from "./segment-lines.ts";
import { maxLineBytes, segmentLines } from "./segment-lines.ts";
import type { SegmentName } from "./segment-name.ts";
import { shortStore } from "./segment-name.ts";

/** A file of a recording, on any kind of storage. */
export interface RecordingFile extends SegmentName {
  /** The path that is shown in error messages and findings. */
  readonly path: string;
  /** Reads the file from the beginning, on every call. */
  read(): AsyncIterable<Uint8Array>;
}

/** A file, with its position in the list of all files that are being verified. */
export type NumberedFile = readonly [number: number, file: RecordingFile];

/**
 * Reads the files of one recording in order and passes each record to `take`. Verifies that each record follows the previous
 * one, and stops at the first mismatch, because nothing after it can be trusted.
 *
 * A file may end in the middle of a line, because the process was killed or the disk was full. That counts as a gap, and the
 * next file continues after the last complete line.
 *
 * Resolves with true if everything was read and the last record is complete. Throws `recording-too-new` if a newer release
 * wrote a file, and passes on read errors.
 */
export async function readRecording(
  files: readonly NumberedFile[],
  evidence: Evidence,
  take: (record: FlightRecord, where: Where) => void,
): Promise<boolean> {
  let last: FlightRecord | null = null;
  let lastWhere: Where = 0;
  let lastCrc: string | null = null;
  let isWhole = true;
  /** True if file 1 is present, so that no earlier file can be missing. */
  const fromFirst = files[0]?.[1].segment === 1;

  let before: number | null = null;
  for (const [number, file] of files) {
    const { segment } = file;
    if (before !== null && segment !== before + 1) {
      const message = `at least one file is missing between files ${before} and ${segment}`;
      return broken(file, whereOf(number, 1), message);
    }
    before = segment;
    for await (const lines of segmentLines(file.read())) {
      for (const line of lines) if (!takeLine(file, whereOf(number, line.number), line)) return false;
    }
  }
  return isWhole;

  /** Verifies and processes one line. Returns false if reading must stop. */
  function takeLine(file: RecordingFile, where: Where, { number, bytes, end }: SegmentLine): boolean {
    isWhole = end === "whole";
    if (end === "too long")
      return broken(file, where, `the line is too long to be a record (${maxLineBytes} bytes or more)`);
    if (end === "cut") {
      evidence.gap("tail", `${file.node}: a file ends in the middle of a record`, where);
      return true;
    }
    const read = readLine(bytes, number === 1 ? null : lastCrc);
    if (read === null) return broken(file, where, whatIsWrong(bytes));
    const version = number === 1 ? foreignVersion(read.value) : null;
    if (version !== null) throw tooNew(file, version);
    const problem = recordProblem(read.value);
    if (problem !== null) return broken(file, where, `invalid record: ${problem}`);
    const record = read.value as FlightRecord;
    const misplacement = misplaced(file, number, record);
    if (misplacement !== null) return broken(file, where, misplacement);
    lastCrc = read.crc;
    last = record;
    lastWhere = where;
    take(record, where);
    return true;
  }

  /**
   * Checks a valid record's position in the recording. Returns a description of the problem, or null if the position is
   * correct.
   */
  function misplaced(file: RecordingFile, line: number, record: FlightRecord): string | null {
    if (isFileHeader(record) !== (line === 1))
      return "a file must have exactly one header, on its first line";
    if (last !== null && record.seq !== last.seq + 1) {
      return `record ${record.seq} comes after record ${last.seq}`;
    }
    return isFileHeader(record) ? misplacedFile(file, record) : null;
  }

  function misplacedFile(file: RecordingFile, { node, store, segment, after }: FileHeader): string | null {
    if (node !== file.node || shortStore(store) !== file.store || segment !== file.segment) {
      return `the file name does not match its header (file ${segment} of node ${node}, store ${store})`;
    }
    const isAfterAll = last !== null || (fromFirst && segment > 1);
    if (isAfterAll && after !== lastCrc) {
      return "this file does not continue from the last record of the previous file";
    }
    return null;
  }

  function whatIsWrong(line: Uint8Array): string {
    const place = placeOf(line);
    if (place !== null && last !== null && place.seq !== last.seq + 1) {
      return `record ${place.seq} comes after record ${last.seq}: records are missing or out of order`;
    }
    return "checksum mismatch: this is not the record that was written after the previous one";
  }

  function broken({ node }: RecordingFile, where: Where, message: string): false {
    const records = last === null ? [where] : [lastWhere, where];
    evidence.findings.add("recording-chain", `${node}: ${message}`, ...records);
    evidence.gap("untold", `${node} was checked only up to this point`, where);
    return false;
  }
}

function tooNew({ path }: RecordingFile, version: number): RaftLiteError {
  return new RaftLiteError(
    "recording-too-new",
    `${path} uses recording version ${version}, but this release reads version ${RECORDING_VERSION}; ` +
      "verify it with the release that wrote it, or a newer one.",
    { details: { path, version } },
  );
}

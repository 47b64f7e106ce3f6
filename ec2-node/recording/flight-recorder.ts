import type { FileHandle } from "node:fs/promises";
import { open, unlink } from "node:fs/promises";
import { LineWriter } from "../../shared/recording/record-line.ts";
import { Recorder } from "../../shared/recording/recorder.ts";
import { relayRecorder } from "../../shared/recording/relay-recorder.ts";
import type { NodeRecorder } from "../../shared/replica/observe/recorder.ts";
import type { Clock } from "../../shared/replica/ports.ts";
import { RecordingDirectory } from "./recording-directory.ts";

export interface FlightRecorderOptions {
  readonly directory: string;
  readonly clock: Clock;
  readonly release: string;
  /** Called with a one-line message when recording stops, and when it resumes. */
  readonly onNotice: (message: string) => void;
  /** The limit on the total size of the node's files. */
  readonly limitBytes?: number;
  /** The file size at which a new file is started. */
  readonly segmentBytes?: number;
  /** Time between a failure and the next attempt. */
  readonly retryMs?: number;
  /** How long `close` waits for the disk at most. */
  readonly closeWithinMs?: number;
}

export interface FlightRecorder extends NodeRecorder {
  /** Flushes the remaining records, within a timeout, and closes the file. May be called more than once. */
  close(): Promise<void>;
}

const LIMIT_BYTES = 64_000_000;
const SEGMENT_BYTES = 4_000_000;
const RETRY_MS = 5000;
/** Records of the node's progress are batched for this long, so there are at most ten a second under any load. */
const GATHER_MS = 100;
const CLOSE_WITHIN_MS = 300;

/**
 * Writes what a node does into files, for `raft-lite verify`. The node only fills a queue in memory. The queue is encoded and
 * written beside the node's work, one write at a time, and never synced. Records that cannot be written, because the disk
 * is full, slow or read-only, are counted and dropped; the node is not disturbed.
 */
export function createFlightRecorder(options: FlightRecorderOptions): FlightRecorder {
  const { clock, release, segmentBytes = SEGMENT_BYTES, limitBytes = LIMIT_BYTES } = options;
  const recorder = new Recorder({ clock, release, onRecord: wake });
  let directory: RecordingDirectory | null = null;
  /**
   * Encodes records as numbered lines. Null at the start and after a failed write, until the next number has been read from
   * the existing files.
   */
  let lines: LineWriter | null = null;
  let file: FileHandle | null = null;
  let fileBytes = 0;
  /** The file that the current write has created. It is empty until that write completes. */
  let newFile: string | null = null;
  /** Size of all files of this node; null: not known. */
  let total: number | null = null;
  let due: "nothing" | "later" | "now" = "nothing";
  let timer: NodeJS.Timeout | undefined;
  let writing: Promise<void> | null = null;
  let isFailing = false;
  let closed: Promise<void> | null = null;
  /** True after the recorder itself has thrown an error. Nothing more is recorded then. */
  let isBroken = false;

  const relay = relayRecorder(recorder, guard);
  return {
    ...relay,
    opened(opening) {
      directory = new RecordingDirectory(options.directory, opening.id, opening.storeId);
      relay.opened(opening);
    },
    close() {
      closed ??= close();
      return closed;
    },
  };

  /** Runs a method of the recorder and catches its errors, which must not reach the node. */
  function guard(call: () => void): void {
    if (isBroken) return;
    try {
      call();
    } catch (error) {
      isBroken = true;
      notice(`the recorder failed (${(error as Error)?.stack ?? error}); recording has stopped`);
    }
  }

  async function close(): Promise<void> {
    clearTimeout(timer);
    const { closeWithinMs = CLOSE_WITHIN_MS } = options;
    const timeout = new Promise<void>((resolve) => setTimeout(resolve, closeWithinMs).unref());
    await Promise.race([finish(), timeout]);
  }

  async function finish(): Promise<void> {
    await writing;
    if (!isFailing && !isBroken && directory !== null) await write();
    await closeFile().catch(() => {});
  }

  async function closeFile(): Promise<void> {
    const last = file;
    file = null;
    await last?.close();
  }

  // ---- writing ----

  function wake(urgent: boolean): void {
    if (urgent) due = "now";
    else if (due === "nothing") due = "later";
    else return;
    schedule();
  }

  function schedule(): void {
    if (due === "nothing" || writing !== null) return;
    if (isFailing || closed !== null || isBroken) return;
    startAfter(due === "now" ? 0 : GATHER_MS);
  }

  function startAfter(ms: number): void {
    clearTimeout(timer);
    timer = setTimeout(start, ms).unref();
  }

  function start(): void {
    if (closed !== null) return;
    due = "nothing";
    writing = write().finally(() => {
      writing = null;
      schedule();
    });
  }

  async function write(): Promise<void> {
    let taken = 0;
    try {
      lines ??= new LineWriter(await directory!.position());
      if (recorder.isPaused) resume();
      const records = recorder.take();
      taken = records.length;
      if (records[0] === undefined) return;
      const bytes = Buffer.from(lines.write(records));
      const isFirst = "format" in records[0];
      fileBytes = isFirst ? bytes.length : fileBytes + bytes.length;
      // If this write fills the file, request a new file before awaiting the write. Records that arrive during the write
      // then go into the new file.
      if (fileBytes >= segmentBytes) recorder.rotate();
      if (isFirst) await begin(directory!.fileOf(lines.segment));
      await append(bytes);
      newFile = null;
      if (isFailing) notice(`resumed recording to ${options.directory}`);
      isFailing = false;
      if (recorder.hasNextFile) await write();
    } catch (error) {
      await fail(error, taken);
    }
  }

  async function begin(path: string): Promise<void> {
    await closeFile();
    file = await open(path, "ax", 0o600);
    newFile = path;
  }

  async function append(bytes: Buffer): Promise<void> {
    const keptBytes = limitBytes - bytes.length;
    if (total === null || total > keptBytes) total = await directory!.prune(keptBytes);
    total += bytes.length;
    for (let at = 0; at < bytes.length;) {
      const { bytesWritten } = await file!.write(bytes, at);
      at += bytesWritten;
    }
  }

  // ---- failures ----

  /** Resumes recording after a failure, or after the queue overflowed during a slow write. */
  function resume(): void {
    if (!isFailing) {
      notice(`${options.directory} is too slow for recording; ${recorder.dropped} records were dropped`);
    }
    recorder.resume();
  }

  async function fail(error: unknown, lost: number): Promise<void> {
    recorder.pause(lost);
    // Forget the position and the total size, because the failed write may have reached the file in part.
    lines = null;
    total = null;
    await closeFile().catch(() => {});
    // Delete the file that the failed write has created. Otherwise each retry would leave an empty file. Those count towards
    // the limit on the number of files, and would push out older files that hold records.
    if (newFile !== null) await unlink(newFile).catch(() => {});
    newFile = null;
    const { code, message } = error as NodeJS.ErrnoException;
    if (!isFailing) {
      notice(`cannot write to ${options.directory} (${code ?? message}); nothing is recorded`);
    }
    isFailing = true;
    if (closed === null) startAfter(options.retryMs ?? RETRY_MS);
  }

  function notice(message: string): void {
    options.onNotice(`Trace: ${message}`);
  }
}

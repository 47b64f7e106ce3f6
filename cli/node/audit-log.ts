import { constants } from "node:fs";
import type { FileHandle } from "node:fs/promises";
import { open } from "node:fs/promises";
import { resolve } from "node:path";
import type { Writable } from "node:stream";
import { setTimeout as sleep } from "node:timers/promises";
import { makeDataDirectory } from "../../ec2-node/disk/data-directory.ts";
import { ownerNote } from "../../ec2-node/disk/file-owner.ts";
import type { AuditedRequest, NodeAudit } from "../../ec2-node/http/node-audit.ts";
import type { NodeSettings } from "../../ec2-node/node-settings.ts";
import { RaftLiteError } from "../../shared/errors.ts";
import type { AuditedAction } from "../../shared/http/context.ts";
import type { Metric } from "../../shared/replica/observe/metrics.ts";
import { counter } from "../../shared/replica/observe/metrics.ts";
import type { CommandOutcome } from "../../shared/replica/requests.ts";
import { warn } from "../../shared/text/warn.ts";
import { completedLine, failedLine } from "./audit-lines.ts";

/** Lines are collected for this long, so that many share one write. */
const COLLECT_MS = 100;
/** New lines are dropped while this many characters wait for a slow file. */
const MAX_WAITING = 8 << 20;
/** With `O_NONBLOCK`, a full pipe cannot hold up a thread, which would keep the process from exiting. */
const FLAGS: number =
  constants.O_WRONLY | constants.O_APPEND | constants.O_CREAT | (constants.O_NONBLOCK ?? 0);
const NEWLINE = 0x0a;

/** The file of `--audit-log`. One write is in flight at a time, and the node never waits for it. */
export class AuditLog implements NodeAudit {
  readonly #node: string;
  readonly #path: string;
  readonly #stdout: Writable;
  /** Null if the log goes to stdout. */
  #file: FileHandle | null;
  #lines = "";
  /** Resolves when no line is left to write. */
  #writing: Promise<void> | null = null;
  /** Whether a failed write has left a part of a line in the file. */
  #isTorn = false;
  #dropped = 0;
  /** The index of the last command that was logged as new. */
  #lastIndex = 0;

  private constructor(node: string, path: string, stdout: Writable, file: FileHandle | null) {
    this.#node = node;
    this.#path = path;
    this.#stdout = stdout;
    this.#file = file;
  }

  /** The path `-` means `stdout`. Throws if the file cannot be opened. */
  static async open(path: string, { id, dataDirectory }: NodeSettings, stdout: Writable): Promise<AuditLog> {
    if (path === "-") return new AuditLog(id, path, stdout, null);
    if (resolve(path, "..") === resolve(dataDirectory)) makeDataDirectory(dataDirectory);
    try {
      return new AuditLog(id, path, stdout, await open(path, FLAGS, 0o600));
    } catch (error) {
      throw new RaftLiteError(
        "bad-audit-log",
        `--audit-log: cannot open the file: ${(error as Error).message}${ownerNote(error, path, constants.W_OK)}`,
      );
    }
  }

  /** Opens the path again, as after a log rotation. If that fails, the old file stays in use. Never rejects. */
  async reopen(): Promise<void> {
    if (this.#file === null) return;
    try {
      const opened = await open(this.#path, FLAGS, 0o600);
      const old = this.#file;
      this.#file = opened;
      await old.close();
    } catch (error) {
      warn(`cannot reopen the audit log: ${(error as Error).message}`);
    }
  }

  record({ token, from, lastEntry }: AuditedRequest, action: AuditedAction, outcome: Promise<unknown>): void {
    const source = { node: this.#node, token, from };
    const isReplay = ({ index, term }: CommandOutcome): boolean => {
      // A retry gets the entry of the first attempt. That was in the log before the retry arrived, or answers both at once.
      if ((index <= lastEntry.index && term <= lastEntry.term) || index === this.#lastIndex) return true;
      this.#lastIndex = index;
      return false;
    };
    outcome
      .then(
        (value) =>
          completedLine(source, action, value, "bytes" in action && isReplay(value as CommandOutcome)),
        (error: unknown) => failedLine(source, action, error),
      )
      .then(
        (line) => this.#add(line),
        () => this.#drop(1, "a command cannot be decoded"),
      );
  }

  metrics(): Metric[] {
    return [
      counter(
        "audit_lines_dropped_total",
        "Lines that could not be written to the audit log.",
        this.#dropped,
      ),
    ];
  }

  /** Resolves when all lines are written, or after `withinMs`. */
  async flush(withinMs: number): Promise<void> {
    await Promise.race([this.#writing, sleep(withinMs, undefined, { ref: false })]);
  }

  #add(line: string): void {
    if (this.#lines.length > MAX_WAITING) this.#drop(1, "writes to the file are too slow");
    else this.#lines += line;
    this.#writing ??= this.#writeAll();
  }

  async #writeAll(): Promise<void> {
    await sleep(COLLECT_MS);
    while (this.#lines !== "") {
      const bytes = Buffer.from(this.#isTorn ? `\n${this.#lines}` : this.#lines);
      this.#lines = "";
      await this.#write(bytes, this.#isTorn ? 1 : 0);
      if (this.#lines !== "") await sleep(COLLECT_MS);
    }
    this.#writing = null;
  }

  /** `start` is the offset of the first line. */
  async #write(bytes: Buffer, start: number): Promise<void> {
    for (let at = 0; at < bytes.length;) {
      try {
        at += await this.#writeSome(bytes.subarray(at));
        this.#isTorn = bytes[at - 1] !== NEWLINE;
      } catch (error) {
        const { code, message } = error as NodeJS.ErrnoException;
        if (code !== "EAGAIN") return this.#drop(countLines(bytes.subarray(Math.max(at, start))), message);
        await sleep(COLLECT_MS / 10);
      }
    }
  }

  async #writeSome(bytes: Buffer): Promise<number> {
    if (this.#file !== null) return (await this.#file.write(bytes)).bytesWritten;
    return await new Promise((done, reject) =>
      this.#stdout.write(bytes, (error) => (error ? reject(error) : done(bytes.length))),
    );
  }

  #drop(lines: number, cause: string): void {
    if (this.#dropped === 0) warn(`dropping audit log lines: ${cause}`);
    this.#dropped += lines;
  }
}

function countLines(bytes: Buffer): number {
  return bytes.reduce((count, byte) => count + Number(byte === NEWLINE), 0);
}

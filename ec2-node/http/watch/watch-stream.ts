import type { StateLine } from "./state-line.ts";
import type { UnsentLines } from "./unsent-lines.ts";
import { SHORT_LINE_BYTES } from "./unsent-lines.ts";

/** A reader has fallen behind when it has missed this many bytes while it was reading one line. */
const MAX_MISSED_BYTES = 4 * 1024 * 1024;
/** The following times are counted in checks (`WatchStream.check`), of which there is one a second. */
const BEHIND_CHECKS = 2;
const LAGGING_CHECKS = 5;
const STALLED_CHECKS = 120;

/** The body of a response, on the fast path or in node:http. */
export interface LineSink {
  /** True if `write` takes chunks with their framing. */
  readonly takesChunks: boolean;
  readonly isEncrypted: boolean;
  /** Calls `onSent` when the kernel has taken the bytes, and never synchronously. */
  write(bytes: Buffer | string, onSent?: () => void): void;
  /** Completes the response. With `isLast`, closes the connection after it. */
  end(isLast: boolean): void;
  destroy(): void;
}

export interface StreamTerms {
  readonly waitMs: number;
  readonly unsent: UnsentLines;
  /** Called when the reader has taken a line, and has missed a state meanwhile. */
  readonly onReady: () => void;
  /** Called once, when the stream takes no more states. Its last line may still be on its way. */
  readonly onEnd: () => void;
  /** Called once, when the stream holds nothing any more. */
  readonly onClose: () => void;
}

/** The response to one `?stream` request. It sends one line at a time, and skips the states that come meanwhile. */
export class WatchStream {
  readonly #terms: StreamTerms;
  #sink: LineSink | null = null;
  /** The line that is being sent, and the part of it that has not been passed to the sink. */
  #line: StateLine | null = null;
  #rest: Buffer | null = null;
  #firstIndex = 0;
  /** The version of the newest state that was offered, and of the newest that was taken. */
  #offered = -1;
  #taken = -1;
  #missedBytes = 0;
  #behindChecks = 0;
  #unsentChecks = 0;
  #idleTimer: NodeJS.Timeout | undefined;
  #state: "open" | "ending" | "closed" = "open";
  #isLast = false;

  constructor(terms: StreamTerms) {
    this.#terms = terms;
  }

  get isLagging(): boolean {
    return this.#missedBytes > 0 || this.#unsentChecks >= LAGGING_CHECKS;
  }

  /** Sets the first line, which `start` sends with `index`. Returns false if there is no memory for it. */
  begin(line: StateLine, index: number): boolean {
    this.#firstIndex = index;
    return this.#take(line);
  }

  /** Sends the first line. The caller has written the response's head, and must call `close` when the client has gone. */
  start(sink: LineSink): void {
    if (this.#line === null) {
      sink.destroy();
      return;
    }
    this.#sink = sink;
    if (this.#state === "open") this.#idleTimer = setTimeout(() => this.end(false), this.#terms.waitMs);
    this.#writeParts(this.#line, this.#firstIndex);
  }

  /** Sends the key's newest state, unless the reader has it or is busy. Returns false if there is no memory for it now. */
  offer(line: StateLine): boolean {
    if (this.#state !== "open" || line.version === this.#taken) return true;
    if (this.#line !== null) {
      if (line.version !== this.#offered) this.#missedBytes += line.chunk.length;
      this.#offered = line.version;
      if (this.#missedBytes > MAX_MISSED_BYTES) this.end(true);
      return true;
    }
    this.#idleTimer!.refresh();
    if (!this.#take(line)) return false;
    if (this.#sink!.takesChunks) this.#write(line.chunk);
    else this.#writeParts(line, line.index);
    return true;
  }

  /** Ends the stream of a reader that stays behind, and disconnects one that has stopped reading. */
  check(): void {
    if (this.#line === null) return;
    if (++this.#unsentChecks > STALLED_CHECKS) this.cut();
    else if (this.#missedBytes > 0 && ++this.#behindChecks >= BEHIND_CHECKS) this.end(true);
  }

  /** Completes the response after the line that is being sent. With `isLast`, the connection ends too. */
  end(isLast: boolean): void {
    if (this.#state !== "open") return;
    this.#isLast = isLast;
    this.#leave();
    if (this.#line === null) this.#finish();
  }

  cut(): void {
    const sink = this.#sink;
    this.close();
    sink?.destroy();
  }

  /** Releases everything, and sends nothing more. May be called again. */
  readonly close = (): void => {
    if (this.#state === "closed") return;
    if (this.#state === "open") this.#leave();
    this.#state = "closed";
    this.#release();
    this.#sink = null;
    this.#terms.onClose();
  };

  #leave(): void {
    this.#state = "ending";
    clearTimeout(this.#idleTimer);
    this.#terms.onEnd();
  }

  #finish(): void {
    const sink = this.#sink;
    this.close();
    sink?.end(this.#isLast);
  }

  #take(line: StateLine): boolean {
    if (!this.#terms.unsent.hold(line, this)) return false;
    this.#line = line;
    this.#offered = line.version;
    this.#taken = line.version;
    return true;
  }

  #release(): void {
    if (this.#line !== null) this.#terms.unsent.release(this.#line, this);
    this.#line = null;
    this.#rest = null;
  }

  #writeParts(line: StateLine, index: number): void {
    const [start, rest] = line.parts(index, this.#sink!.takesChunks);
    this.#sink!.write(start);
    this.#write(rest);
  }

  /** A TLS socket keeps its own encrypted copy of what it is given, so it gets a long line piece by piece. */
  #write(bytes: Buffer): void {
    const sink = this.#sink!;
    const isWhole = !sink.isEncrypted || bytes.length <= SHORT_LINE_BYTES;
    this.#rest = isWhole ? null : bytes.subarray(SHORT_LINE_BYTES);
    sink.write(isWhole ? bytes : bytes.subarray(0, SHORT_LINE_BYTES), this.#onSent);
  }

  readonly #onSent = (error?: unknown): void => {
    if (this.#state === "closed") return;
    if (error) this.cut();
    else if (this.#rest !== null) this.#write(this.#rest);
    else this.#afterLine();
  };

  #afterLine(): void {
    const hasMissed = this.#missedBytes > 0;
    this.#release();
    this.#missedBytes = 0;
    this.#behindChecks = 0;
    this.#unsentChecks = 0;
    if (this.#state === "ending") this.#finish();
    else if (hasMissed) this.#terms.onReady();
  }
}

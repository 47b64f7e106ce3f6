import type { LogIndex } from "../../raft/types.ts";

/**
 * Limits the number of samples of the commit index. Increases that are closer together than this fraction of the remembered
 * time span (`spanMs`) share one sample.
 */
const RESOLUTION = 1 / 16;

/** Remembers what the commit index was a short time span ago. */
export class CommitHistory {
  /** The increases of the index within the span, oldest first. */
  readonly #recent: { readonly at: number; index: LogIndex }[] = [];
  #past: LogIndex;

  /** `index` is the initial commit index, which counts as older than any span. */
  constructor(index: LogIndex) {
    this.#past = index;
  }

  record(index: LogIndex, now: number, spanMs: number): void {
    const last = this.#recent.at(-1);
    if (index <= (last?.index ?? this.#past)) return;
    if (last !== undefined && now - last.at < RESOLUTION * spanMs) {
      last.index = index;
      return;
    }
    this.before(now, spanMs);
    this.#recent.push({ at: now, index });
  }

  /** Returns the commit index as it was `spanMs` before `now`, and discards older samples. */
  before(now: number, spanMs: number): LogIndex {
    const recent = this.#recent;
    while (recent.length > 0 && recent[0]!.at <= now - spanMs) this.#past = recent.shift()!.index;
    return this.#past;
  }
}

import type { LogIndex } from "../../raft/types.ts";
import type { LogEntry } from "../../storage/entry.ts";
import type { LogTail } from "../log/log-tail.ts";
import type { EventHandlers, Service } from "../services.ts";

/**
 * The entries that the log held at the node's start beyond the stored applied index. A crash loses the newest commit
 * index, so each may have been committed and acknowledged, or may never be. An entry is decided when the node applies
 * it, or when a leader replaces it. Until then a stale read must not be answered as if the entry did not exist.
 */
export class UndecidedCommands implements Iterable<LogEntry>, Service {
  readonly on: EventHandlers = { truncated: (index) => this.replacedFrom(index) };
  readonly #tail: LogTail;
  readonly #applied: () => LogIndex;
  #last: LogIndex;

  /** `applied`: returns the state machine's applied index. */
  constructor(tail: LogTail, applied: () => LogIndex) {
    this.#tail = tail;
    this.#applied = applied;
    this.#last = tail.lastIndex;
  }

  get appliedIndex(): LogIndex {
    return this.#applied();
  }

  /** Records that a leader has replaced the log from `index` on, so the replaced entries were never committed. */
  replacedFrom(index: LogIndex): void {
    this.#last = Math.min(this.#last, index - 1);
  }

  /** Whether no undecided command is left. Other kinds of entries do not count, because they do not affect reads. */
  get isEmpty(): boolean {
    const applied = this.#applied();
    if (applied >= this.#last) return true;
    if (this.#tail.commandIndexAfter(applied) < this.#tail.commandIndexAfter(this.#last)) return false;
    // The command counts above omit session commands, which can change keys too. So search the remaining
    // entries, from the end, for a command of any kind.
    while (this.#last > applied && this.#tail.read(this.#last, this.#last, 1)[0]!.kind !== "command")
      this.#last--;
    return applied === this.#last;
  }

  /** Yields the undecided commands in log order. */
  *[Symbol.iterator](): Generator<LogEntry, void> {
    for (const entry of this.#tail.range(this.#applied() + 1, this.#last)) {
      if (entry.kind === "command") yield entry;
    }
  }
}

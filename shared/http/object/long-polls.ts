import type { NodeApi } from "../../node/api.ts";
import { POLL_MS } from "../../protocol/object-calls.ts";
import { getOrAdd } from "../../util/get-or-add.ts";
import type { WatchMessage } from "./method-answer.ts";

interface LongPoll {
  /** Equal for polls of the same read and argument. */
  readonly key: string;
  /** The digest of the answer that the client has. */
  readonly known: string;
  /** Reads the node's own state. null: only a new request can read it. */
  readonly read: () => WatchMessage | null;
}

/** The watches that wait at one node. After a turn that has changed the state, each distinct read runs once. */
export class LongPolls {
  readonly #node: NodeApi;
  readonly #waiting = new Map<LongPoll, (message: WatchMessage | null) => void>();
  #isRefreshDue = false;

  constructor(node: NodeApi) {
    this.#node = node;
  }

  /** Resolves with the first answer that differs, or with null if the wait ends before that. */
  async next(poll: LongPoll, signal: AbortSignal | undefined): Promise<WatchMessage | null> {
    // The state may have changed since the caller's read.
    const present = poll.read();
    if (present?.digest !== poll.known) return present;
    let found: WatchMessage | null = null;
    const subscribe = (wake: () => void) => {
      this.#waiting.set(poll, (message) => {
        found = message;
        wake();
      });
      return () => void this.#waiting.delete(poll);
    };
    await this.#node.wait(subscribe, { waitMs: POLL_MS, signal });
    return found;
  }

  readonly refreshSoon = (): void => {
    if (this.#isRefreshDue || this.#waiting.size === 0) return;
    this.#isRefreshDue = true;
    queueMicrotask(() => this.#refresh());
  };

  #refresh(): void {
    this.#isRefreshDue = false;
    const messages = new Map<string, WatchMessage | null>();
    for (const [{ key, known, read }, end] of this.#waiting) {
      try {
        const message = getOrAdd(messages, key, read);
        if (message?.digest !== known) end(message);
      } catch {
        // The state cannot be opened. The client's next request gets that error.
        end(null);
      }
    }
  }
}

import type { NodeApi } from "../../node/api.ts";
import { remoteOf } from "../../programs/objects/remote.ts";
import { runnerOf } from "../../programs/runner-of.ts";
import { POLL_MS } from "../../protocol/object-calls.ts";
import type { StateMachine } from "../../replica/state-machine/state-machine.ts";
import { nextTurn } from "../../util/next-turn.ts";
import type { WatchMessage } from "./method-answer.ts";

interface LongPoll {
  /** Identifies the read method and its argument. Polls with the same key share one run of the read. */
  readonly key: string;
  /** The digest of the answer that the client has. */
  readonly known: string;
  /** Runs the read on this node's local state. Returns null if the client has to send a new request instead. */
  readonly read: () => WatchMessage | null;
}

/**
 * The long polls that wait at one node. After the state has changed, each distinct read is run again once, for all polls
 * that watch it.
 */
export class LongPolls {
  readonly #node: Pick<NodeApi, "wait">;
  readonly #machine: StateMachine;
  readonly #defer: (task: () => void) => void;
  readonly #waiting = new Map<LongPoll, (message: WatchMessage | null) => void>();
  /** The polls whose read has not run since a change, the stalest first. */
  readonly #due = new Set<LongPoll>();
  #hasChanged = false;
  #isRefreshDue = false;

  /** `defer` runs a task after pending I/O (see `HttpHost.defer`). */
  constructor(
    node: Pick<NodeApi, "wait">,
    machine: StateMachine,
    defer: (task: () => void) => void = nextTurn,
  ) {
    this.#defer = defer;
    this.#node = node;
    this.#machine = machine;
  }

  /** Resolves with the read's first result whose digest differs from `poll.known`, or with null if the wait ends before that. */
  async next(poll: LongPoll, signal: AbortSignal | undefined): Promise<WatchMessage | null> {
    // Run the read again before waiting, because the state may have changed since the caller ran it.
    const present = poll.read();
    if (present?.digest !== poll.known) return present;
    let found: WatchMessage | null = null;
    const { listeners } = remoteOf(this.#machine)!;
    const subscribe = (wake: () => void) => {
      listeners.add(this.#recordChange);
      this.#waiting.set(poll, (message) => {
        found = message;
        wake();
      });
      return () => {
        this.#waiting.delete(poll);
        this.#due.delete(poll);
        // Unsubscribe from the state machine when the last poll ends. A Durable Object creates a `LongPolls` for each
        // request that waits for a leader, and a remaining listener would keep each of them from being garbage collected.
        if (this.#waiting.size === 0) listeners.delete(this.#recordChange);
      };
    };
    await this.#node.wait(subscribe, { waitMs: POLL_MS, signal });
    return found;
  }

  readonly #recordChange = (): void => {
    this.#hasChanged = true;
    this.#refreshSoon();
  };

  #refreshSoon(): void {
    if (this.#isRefreshDue) return;
    this.#isRefreshDue = true;
    this.#defer(() => this.#refresh());
  }

  /**
   * Runs the reads of waiting polls again. Each read walks the whole state, so many reads of a large state are spread over
   * several event-loop turns.
   */
  #refresh(): void {
    this.#isRefreshDue = false;
    const messages = new Map<string, WatchMessage | null>();
    if (this.#hasChanged) for (const poll of this.#waiting.keys()) this.#due.add(poll);
    this.#hasChanged = false;
    const maxReads = runnerOf(this.#machine)?.costs.readsPerTurn;
    for (const poll of this.#due) {
      const { key, known, read } = poll;
      if (messages.size === maxReads && !messages.has(key)) continue;
      this.#due.delete(poll);
      const end = this.#waiting.get(poll)!;
      try {
        const message = messages.getOrInsertComputed(key, read);
        if (message?.digest !== known) end(message);
      } catch {
        // End the poll without a result, because the state cannot be loaded. The client's next request gets the error.
        end(null);
      }
    }
    if (this.#due.size > 0) this.#refreshSoon();
  }
}

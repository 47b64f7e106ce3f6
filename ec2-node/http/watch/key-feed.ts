import type { HttpContext } from "../../../shared/http/context.ts";
import { currentIndex } from "../../../shared/http/kv/consul-index.ts";
import { readMeter } from "../../../shared/http/kv/value-reads.ts";
import { withoutExpired } from "../../../shared/http/kv/without-expired.ts";
import { READ_BYTES_PER_STEP } from "../../../shared/http/pacer.ts";
import { StateLine } from "./state-line.ts";
import type { StreamWatcher } from "./watcher.ts";
import { permissionCheck } from "./watcher.ts";

/** The pacer's steps for one write to a socket, and for one of a feed's turns. */
const STEPS_PER_WRITE = 2;
const STEPS_PER_TURN = 256;

/** Sends the states of one key to all its streams. They share one subscription, one read and one encoding. */
export class KeyFeed {
  readonly watchers = new Set<StreamWatcher>();
  readonly unsubscribe: () => void;
  readonly #context: HttpContext;
  readonly #key: string;
  /** The current state, if it has been read. The reference is weak, so that idle streams keep no large value in memory. */
  #line: WeakRef<StateLine> | null = null;
  /** True if all watchers are due once `#due` is empty. They are served in rounds, so that a busy key starves none. */
  #hasChanged = false;
  #due: StreamWatcher[] = [];
  /** The watchers for which there was no state or no memory. */
  readonly #postponed = new Set<StreamWatcher>();
  #isSending = false;

  constructor(context: HttpContext, key: string) {
    this.#context = context;
    this.#key = key;
    this.unsubscribe = context.store.onChange(key, () => {
      this.#line = null;
      this.#hasChanged = true;
      void this.#send();
    });
  }

  /** Returns the key's current state. Throws what the store's `get` throws. For `expiredUpTo`, see `ReadPoint`. */
  line(expiredUpTo?: number): StateLine {
    const known = expiredUpTo ? undefined : this.#line?.deref();
    if (known !== undefined) return known;
    const { store, pacer } = this.#context;
    const stepsRead = readMeter(store);
    const found = withoutExpired(store, expiredUpTo, () => store.get(this.#key));
    const row = found && { key: this.#key, ...found };
    const line = new StateLine(row, currentIndex(this.#context));
    pacer.spend(stepsRead() + 2 * stepsToWrite(line));
    if (!expiredUpTo) this.#line = new WeakRef(line);
    return line;
  }

  /** Offers the current state to one watcher soon. */
  serve(watcher: StreamWatcher): void {
    this.#due.push(watcher);
    void this.#send();
  }

  retryPostponed(): void {
    for (const watcher of this.#postponed) this.serve(watcher);
    this.#postponed.clear();
  }

  async #send(): Promise<void> {
    if (this.#isSending) return;
    this.#isSending = true;
    const { pacer } = this.#context;
    while (this.#hasChanged || this.#due.length > 0) {
      // This also leaves the node's turn, in which the store may be applying an entry.
      await pacer.turn();
      if (this.#due.length === 0) {
        this.#due = [...this.watchers].reverse();
        this.#hasChanged = false;
      }
      pacer.done(this.#sendSome());
    }
    this.#isSending = false;
  }

  /** Returns the steps that it took. */
  #sendSome(): number {
    let line: StateLine;
    try {
      line = this.line();
    } catch {
      // The store is closed while a snapshot is installed. Any other failure stops the node, which ends the streams.
      for (const watcher of this.#due.splice(0)) this.#postponed.add(watcher);
      return 0;
    }
    const mayRead = permissionCheck(this.#context);
    let steps = 0;
    for (; steps < STEPS_PER_TURN && this.#due.length > 0; steps += stepsToWrite(line)) {
      const watcher = this.#due.pop()!;
      if (!mayRead(watcher)) watcher.stream.end(true);
      else if (!watcher.stream.offer(line)) this.#postponed.add(watcher);
    }
    return steps;
  }
}

export function stepsToWrite({ chunk }: StateLine): number {
  return STEPS_PER_WRITE + Math.floor(chunk.length / READ_BYTES_PER_STEP);
}

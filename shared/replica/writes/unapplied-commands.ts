import type { LogIndex, NodeId } from "../../raft/types.ts";
import type { Origin } from "../../storage/entry.ts";
import { CALL_MARK } from "../../storage/entry.ts";
import { SequenceMap } from "./sequence-map.ts";

type Key = Pick<Origin, "node" | "boot" | "sequence">;

interface FromOneBoot {
  readonly node: NodeId;
  readonly boot: number;
  /** Where each command is in the log, by its sequence. */
  readonly indexes: SequenceMap<LogIndex>;
}

/** With more origins than this, the empty ones are removed. */
const MAX_ORIGINS = 8;

/** Commands in the log that are not applied yet, by their origin. */
export class UnappliedCommands {
  /**
   * The unapplied commands, grouped by the sender's node id and boot number. There is about one group per node, so a linear
   * search is cheap. A Map would need a string key to be built for each lookup.
   */
  #origins: FromOneBoot[] = [];
  /** The indexes of commands with an idempotency key, in log order. Each call is a separate origin. */
  readonly #calls = new Map<string, LogIndex>();

  add(origin: Key, index: LogIndex): void {
    if (origin.node[0] === CALL_MARK) {
      this.#calls.set(origin.node, index);
      return;
    }
    let known = this.#of(origin);
    if (known === undefined) {
      known = { node: origin.node, boot: origin.boot, indexes: new SequenceMap() };
      this.#origins.push(known);
    }
    known.indexes.set(origin.sequence, index);
  }

  indexOf(origin: Key): LogIndex | undefined {
    if (origin.node[0] === CALL_MARK) return this.#calls.get(origin.node);
    return this.#of(origin)?.indexes.get(origin.sequence);
  }

  /**
   * Stops tracking commands up to index `applied`. Each sender's commands are removed in the order of their sequence
   * numbers. So if command 6 precedes command 5 in the log, it stays until 5 is applied too.
   */
  release(applied: LogIndex): void {
    for (const [call, index] of this.#calls) {
      if (index > applied) break;
      this.#calls.delete(call);
    }
    for (const { indexes } of this.#origins) {
      for (let lowest = indexes.lowest; lowest !== null; lowest = indexes.lowest) {
        if ((indexes.get(lowest) as LogIndex) > applied) break;
        indexes.take(lowest);
      }
    }
    // Remove the records of senders without unapplied commands, or each restart of a node would leave one behind. Wait until
    // there are many records, because a running node soon needs its record again.
    if (this.#origins.length > MAX_ORIGINS) {
      this.#origins = this.#origins.filter(({ indexes }) => indexes.size > 0);
    }
  }

  #of({ node, boot }: Key): FromOneBoot | undefined {
    for (const one of this.#origins) if (one.boot === boot && one.node === node) return one;
    return undefined;
  }
}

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

/** Commands in the log that are not applied yet, by their origin. */
export class UnappliedCommands {
  /** About one element per node. This is an array, because a Map would need a new string key for each lookup. */
  #origins: FromOneBoot[] = [];
  /** The indexes of commands with a call id, in log order. Each call is a separate origin. */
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
   * Stops tracking commands up to `applied`. A command that was appended before lower sequences of its origin may stay
   * until those are applied too.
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
    // Remove empty origins, because a node's earlier boots never send commands again. A few empty ones are tolerated,
    // because running nodes soon send more.
    if (this.#origins.length > maxEmpty) {
      this.#origins = this.#origins.filter(({ indexes }) => indexes.size > 0);
    }
  }

  #of({ node, boot }: Key): FromOneBoot | undefined {
    for (const one of this.#origins) if (one.boot === boot && one.node === node) return one;
    return undefined;
  }
}

/** With more origins than this the empty ones are removed. */
const maxEmpty = 8;

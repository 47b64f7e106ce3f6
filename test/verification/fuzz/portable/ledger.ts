import type { Operation } from "../../../../shared/store/commands/operations.ts";
import type { BatchResult } from "../../../../shared/store/commands/results.ts";
import { ReferenceStore } from "../../../../sim/workloads/store/reference.ts";

/** A row of the store as the model has it. */
export interface Row {
  readonly key: string;
  readonly value: Uint8Array;
  readonly flags: number;
  readonly createRevision: number;
  readonly modifyRevision: number;
  readonly version: number;
}

/** A line of the log as /status shows it: the whole of it, or what it begins with. */
export interface Line {
  readonly text: string;
  readonly isWhole: boolean;
}

/** A node compacts its log for space only after this many bytes were deleted or overwritten. */
const MIN_FREED_BYTES = 256 << 10;

/** The expected state after all acknowledged writes, and after each earlier write. */
export class Ledger {
  readonly #model = new ReferenceStore();
  /** What /status is to show, in order. */
  readonly lines: Line[] = [];
  #putBytes = 0;

  /** Whether /status may lack the oldest lines. */
  get mayBeCompacted(): boolean {
    const liveBytes = this.list().reduce((sum, { value }) => sum + value.length, 0);
    return this.#putBytes - liveBytes >= MIN_FREED_BYTES;
  }

  /** Index of the newest change; 0 before the first. */
  get lastChange(): number {
    return this.#model.lastChange();
  }

  /** The X-Consul-Index that corresponds to `lastChange`. */
  get index(): number {
    return Math.max(1, this.lastChange);
  }

  write(revision: number, operations: readonly Operation[], atomic: boolean): BatchResult {
    const result = this.#model.operations(revision, operations, atomic);
    if (this.lastChange === revision) {
      for (const one of operations) if (one.type === "put") this.#putBytes += one.value.length;
    }
    return result;
  }

  get(key: string): Row | null {
    const stored = this.#model.get(key);
    return stored === null ? null : { key, ...stored };
  }

  /** All rows under a prefix as they were at an X-Consul-Index; null when the store is not that far. */
  listAt(index: number, prefix: string): readonly Row[] | null {
    return index >= 0 && index <= this.index ? this.#model.list(prefix, index) : null;
  }

  list(): readonly Row[] {
    return this.#model.list("");
  }

  /** Whether the key, or any key under the prefix, has changed after `index`. */
  hasChanged(key: string, isPrefix: boolean, index: number, upTo = this.index): boolean {
    return (
      this.#model.nextChange((other) => (isPrefix ? other.startsWith(key) : other === key), index) <= upTo
    );
  }
}

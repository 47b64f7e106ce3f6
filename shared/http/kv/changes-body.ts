import type { StoreChanges } from "../../store/key-space/store-changes.ts";
import { compareBytes } from "../../store/keys/keys.ts";
import type { HttpContext } from "../context.ts";
import { jsonText } from "../reply.ts";
import { currentIndex } from "./consul-index.ts";
import { rowText } from "./kv-reply.ts";
import { readMeter } from "./value-reads.ts";

/** Changes that need a larger body are answered with the list, which is streamed. */
const MAX_BODY_BYTES = 4 << 20;
/** The pacer steps of one time slice in the first round. Each further round doubles them, to catch up with the writers. */
const SLICE_STEPS = 256;
const MAX_ROUNDS = 6;

const encoder = new TextEncoder();

/** The changes of a prefix up to the store's index `index`, as JSON. */
export interface ChangesBody {
  readonly bytes: Uint8Array;
  readonly index: number;
}

interface EncodedChange {
  readonly keyBytes: Uint8Array;
  /** The row, or the name of a deleted key. */
  readonly json: string;
  readonly isDeleted: boolean;
  /** The round that has read it. */
  readonly round: number;
}

/** Reads the changes under one prefix in time slices, between which the store may change. */
export class ChangesReader {
  readonly #context: HttpContext;
  readonly #changes: StoreChanges;
  readonly #prefix: string;
  readonly #found = new Map<string, EncodedChange>();
  /** The code units of the JSON in `#found`, which are at most its bytes. */
  #length = 0;
  #round = 0;

  constructor(context: HttpContext, changes: StoreChanges, prefix: string) {
    this.#context = context;
    this.#changes = changes;
    this.#prefix = prefix;
  }

  /**
   * Reads the changes after `revision`. Resolves with null if the node cannot tell them. The result is the state of one
   * moment, at which `onEnd` is called.
   */
  async read(revision: number, onEnd: () => void): Promise<ChangesBody | null> {
    const { pacer, store } = this.#context;
    const work = this.#rounds(revision);
    try {
      for (;;) {
        await pacer.turn();
        const stepsRead = readMeter(store);
        let steps = 0;
        try {
          for (; steps + stepsRead() < SLICE_STEPS << this.#round; steps++) {
            const next = work.next();
            if (next.done) return next.value;
          }
        } finally {
          pacer.done(steps + stepsRead());
        }
      }
    } finally {
      onEnd();
    }
  }

  /** Each round reads the keys that have changed since the previous round began, until one round sees no such change. */
  *#rounds(revision: number): Generator<void, ChangesBody | null> {
    const { store } = this.#context;
    const changes = this.#changes;
    for (let after = revision; this.#round < MAX_ROUNDS && changes.knows(after); this.#round++) {
      const began = store.lastChange;
      for (const key of changes.keysUnder(this.#prefix, after)) {
        if (key !== null) this.#add(key);
        if (this.#length > MAX_BODY_BYTES) return null;
        yield;
      }
      // A compaction may have removed tombstones before this round reached them.
      if (!changes.knows(after)) return null;
      if (!store.hasChangedUnder(this.#prefix, began)) return this.#body();
      after = began;
    }
    return null;
  }

  #add(key: string): void {
    const known = this.#found.get(key);
    if (known?.round === this.#round) return;
    const value = this.#changes.get(key);
    const json = value === null ? jsonText(key) : rowText({ key, ...value });
    this.#length += json.length - (known?.json.length ?? 0);
    this.#found.set(key, {
      keyBytes: encoder.encode(key),
      json,
      isDeleted: value === null,
      round: this.#round,
    });
  }

  #body(): ChangesBody | null {
    const rows: string[] = [];
    const deleted: string[] = [];
    const sorted = [...this.#found.values()].sort((a, b) => compareBytes(a.keyBytes, b.keyBytes));
    for (const { json, isDeleted } of sorted) (isDeleted ? deleted : rows).push(json);
    const bytes = encoder.encode(`{"Rows":[${rows.join()}],"Deleted":[${deleted.join()}]}`);
    return bytes.length > MAX_BODY_BYTES ? null : { bytes, index: currentIndex(this.#context) };
  }
}

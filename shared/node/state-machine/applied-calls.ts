import type { LogIndex, Term } from "../../raft/types.ts";
import type { CallId, LogEntry } from "../../storage/entry.ts";
import { CALL_MARK } from "../../storage/entry.ts";
import { stateFromText, stateToText } from "./state-text.ts";

/**
 * The calls that have taken effect, by their ids, so that a call takes effect once at whichever members it is repeated.
 * An id is needed only until the log's time passes the call's `until`, because a later entry of that call does nothing.
 * So when a node forgets an id does not change what it applies.
 *
 * They are stored in the table `sessions` (command-dedup.ts), and so travel in snapshots. A flush packs its new ids into
 * one row. One more row holds the newest results.
 */

/** A row of the table `sessions`. Here `boot` is the latest `until` in the row. */
export type DedupRow = { node: string; boot: number; applied: string };

/** What the first entry of a call gave its client. */
export interface FirstOutcome {
  readonly index: LogIndex;
  readonly ordinal: number;
  readonly term: Term;
  readonly result: unknown;
}

type StoredCall = readonly [id: string, index: LogIndex, until: number];

const RESULTS_ROW = `${CALL_MARK}results`;
/** Of their text and ids. */
const MOST_RESULT_BYTES = 256 << 10;

const encoder = new TextEncoder();

export class AppliedCalls {
  readonly #calls = new Map<string, StoredCall>();
  /** The stored ids, by the names of their rows. */
  readonly #rows = new Map<string, { readonly until: number; readonly ids: readonly string[] }>();
  #unwritten: StoredCall[] = [];
  /** `FirstOutcome`s as text, the oldest first. */
  readonly #results = new Map<string, string>();
  #resultBytes = 0;
  #areResultsWritten = true;

  /** Takes a stored row, if it is one of this class's. */
  load({ node, boot, applied }: DedupRow): boolean {
    if (!node.startsWith(CALL_MARK)) return false;
    if (node === RESULTS_ROW) {
      for (const [id, text] of JSON.parse(applied) as [string, string][]) this.#addResult(id, text);
      this.#areResultsWritten = true;
      return true;
    }
    const calls = JSON.parse(applied) as StoredCall[];
    for (const call of calls) this.#calls.set(call[0], call);
    this.#rows.set(node, { until: boot, ids: calls.map(([id]) => id) });
    return true;
  }

  /** The entry by which the call took effect; undefined: none has, or the id is forgotten. */
  indexOf(id: string): LogIndex | undefined {
    return this.#calls.get(id)?.[1];
  }

  /** null: the call is unknown, or its result is no longer kept. */
  outcomeOf(id: string): FirstOutcome | null {
    const text = this.#results.get(id);
    return text === undefined ? null : (stateFromText(text) as FirstOutcome);
  }

  add({ id, until }: CallId, { index, ordinal, term }: LogEntry, result: unknown): void {
    // A volatile state machine is given its entries again at a start.
    if (this.#calls.has(id)) return;
    const call: StoredCall = [id, index, until];
    this.#calls.set(id, call);
    this.#unwritten.push(call);
    const text = textOf({ index, ordinal, term, result });
    if (text !== null) this.#addResult(id, text);
  }

  #addResult(id: string, text: string): void {
    const bytes = sizeOf(id, text);
    if (bytes > MOST_RESULT_BYTES) return;
    this.#results.set(id, text);
    this.#resultBytes += bytes;
    this.#areResultsWritten = false;
    for (const oldest of this.#results.keys()) {
      if (this.#resultBytes <= MOST_RESULT_BYTES) break;
      this.#removeResult(oldest);
    }
  }

  #removeResult(id: string): void {
    const text = this.#results.get(id);
    if (text === undefined) return;
    this.#results.delete(id);
    this.#resultBytes -= sizeOf(id, text);
    this.#areResultsWritten = false;
  }

  /** Results may hold deleted data. The ids stay. */
  eraseResults(): void {
    for (const id of this.#results.keys()) this.#removeResult(id);
  }

  /**
   * The rows to write, and with null those to delete. `replayTime`: no start applies an entry with an earlier time, so the
   * calls that had expired by then are forgotten.
   */
  takeChanges(replayTime: number): Map<string, DedupRow | null> {
    const changes = new Map<string, DedupRow | null>();
    for (const [name, { until, ids }] of this.#rows) {
      if (until >= replayTime) continue;
      for (const id of ids) this.#forget(id);
      this.#rows.delete(name);
      changes.set(name, null);
    }
    for (const [id, , until] of this.#unwritten) if (until < replayTime) this.#forget(id);
    const live = this.#unwritten.filter(([id]) => this.#calls.has(id));
    this.#unwritten = [];
    if (live.length > 0) {
      const node = `${CALL_MARK}${live[0]![1]}`;
      const until = live.reduce((latest, call) => Math.max(latest, call[2]), 0);
      this.#rows.set(node, { until, ids: live.map(([id]) => id) });
      changes.set(node, { node, boot: until, applied: JSON.stringify(live) });
    }
    if (!this.#areResultsWritten)
      changes.set(RESULTS_ROW, { node: RESULTS_ROW, boot: 0, applied: JSON.stringify([...this.#results]) });
    this.#areResultsWritten = true;
    return changes;
  }

  #forget(id: string): void {
    this.#calls.delete(id);
    this.#removeResult(id);
  }
}

function sizeOf(id: string, text: string): number {
  return id.length + encoder.encode(text).length;
}

/** null: the result is too large to keep, or is not plain data. */
function textOf(outcome: FirstOutcome): string | null {
  let text = "";
  try {
    for (const part of stateToText(outcome, true)) {
      text += part;
      if (text.length > MOST_RESULT_BYTES) return null;
    }
  } catch {
    return null;
  }
  return text;
}

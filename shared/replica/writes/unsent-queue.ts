import type { PendingCommand } from "./pending-command.ts";
import { QUEUED, TAKEN } from "./pending-command.ts";
import type { SequenceMap } from "./sequence-map.ts";

/** Answered commands are removed in bulk, once they outnumber the waiting ones by this many. */
const MAX_STALE = 64;

/** The commands that wait for a leader, in order of sequence. Only this class sets and ends the state `queued`. */
export class UnsentQueue {
  count = 0;
  readonly #pending: SequenceMap<PendingCommand>;
  /** Some of these may have been answered since. */
  #sequences: number[] = [];
  /** False if a command was requeued behind a later one, which must not overtake it. */
  #isSorted = true;

  constructor(pending: SequenceMap<PendingCommand>) {
    this.#pending = pending;
  }

  add(command: PendingCommand): void {
    if (command.attempt === QUEUED) return;
    command.attempt = QUEUED;
    this.count++;
    if (command.sequence < (this.#sequences.at(-1) ?? 0)) this.#isSorted = false;
    this.#sequences.push(command.sequence);
  }

  /** Takes the first commands: at most `maxBytes` of payloads, but at least one. */
  take(maxBytes: number): PendingCommand[] {
    if (!this.#isSorted) this.#sequences.sort((a, b) => a - b);
    this.#isSorted = true;
    const taken: PendingCommand[] = [];
    let bytes = 0;
    let at = 0;
    for (; at < this.#sequences.length; at++) {
      const command = this.#pending.get(this.#sequences[at]!);
      if (command?.attempt !== QUEUED) continue;
      bytes += command.bytes.length;
      if (taken.length > 0 && bytes > maxBytes) break;
      command.attempt = TAKEN;
      this.count--;
      taken.push(command);
    }
    this.#sequences = this.#sequences.slice(at);
    return taken;
  }

  /** Removes an answered command. Timed-out commands would otherwise pile up while there is no leader to take them. */
  remove(command: PendingCommand): void {
    if (command.attempt !== QUEUED) return;
    command.attempt = TAKEN;
    this.count--;
    if (this.#sequences.length < 2 * this.count + MAX_STALE) return;
    this.#sequences = this.#sequences.filter((sequence) => this.#pending.has(sequence));
  }

  /** Returns the commands that must not be forwarded. */
  staying(): PendingCommand[] {
    const staying: PendingCommand[] = [];
    for (const sequence of this.#sequences) {
      const command = this.#pending.get(sequence);
      if (command?.attempt === QUEUED && !command.forward) staying.push(command);
    }
    return staying;
  }
}

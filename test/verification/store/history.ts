import { KNOWN_CLUSTER_VERSION } from "../../../shared/raft/cluster-version.ts";
import type { Command } from "../../../shared/replica/state-machine/command.ts";
import type { LogEntry } from "../../../shared/storage/entry.ts";
import type { Random } from "../../../sim/random.ts";
import { commandEntry } from "../../shared/store/support.ts";
import { Model } from "./model.ts";

const FOLDERS = ["a/", "a/b/", "c/", "d"];
/** The emojis sort after U+FFEE in UTF-8, but before it in UTF-16. A NUL character ends a text in SQLite. */
const UNUSUAL_FOLDERS = ["a/", "a/\0", "\uffee", "😀", "😁/"];
export const START_TIME = 1_800_000_000_000;

/** A command, and the result that the model expects in the form of `showResult`. */
export interface Write {
  readonly command: Command;
  readonly result: string;
  readonly description: string;
}

export function byteOrder(a: string, b: string): number {
  return Buffer.compare(Buffer.from(a), Buffer.from(b));
}

/** The committed log that all replicas apply, with the model's state after each entry. */
export class History {
  readonly random: Random;
  readonly trace: (line: string) => void;
  /** The cluster version. */
  readonly level: number;
  readonly keys: readonly string[];
  readonly prefixes: readonly string[];
  /** The most bytes that are added to a value. */
  readonly padding: number;
  /** The share of puts that expire. */
  readonly expiringShare: number;
  time = START_TIME;
  /** The highest index up to which any replica was allowed to forget deletions. */
  forgettable = 0;
  readonly #models: Model[];
  readonly #entries: { readonly entry: LogEntry; readonly result: string }[] = [];
  readonly #recentKeys: string[] = ["a"];

  constructor(random: Random, trace: (line: string) => void) {
    this.random = random;
    this.trace = trace;
    this.level = random.chance(0.7) ? KNOWN_CLUSTER_VERSION : random.pick([2, 3, 4, 6]);
    const folders = random.chance(0.3) ? UNUSUAL_FOLDERS : FOLDERS;
    const length = random.pick([1, 2, 3, 5, 10, 20]);
    this.keys = ["a", ...folders.flatMap((folder) => Array.from({ length }, (_, at) => folder + at))].sort(
      byteOrder,
    );
    this.prefixes = ["", "a", "a/1", "c/1", ...folders, ...folders];
    this.padding = random.pick([0, 20, 300]);
    this.expiringShare = this.level === KNOWN_CLUSTER_VERSION ? random.pick([0, 0.2, 0.7]) : 0;
    this.#models = [new Model(this.keys)];
  }

  get lastIndex(): number {
    return this.#entries.length;
  }

  modelAt(index: number): Model {
    return this.#models[index]!;
  }

  at(index: number): { readonly entry: LogEntry; readonly result: string } {
    return this.#entries[index - 1]!;
  }

  allowForgetting(upTo: number): void {
    this.forgettable = Math.max(this.forgettable, upTo);
  }

  /** Prefers recent keys, so that steps collide. */
  drawKey(): string {
    const key = this.random.pick(this.random.chance(0.3) ? this.#recentKeys.slice(-4) : this.keys);
    this.#recentKeys.push(key);
    return key;
  }

  drawPrefix(): string {
    return this.random.pick(this.prefixes);
  }

  /** Commits an entry. `write` must apply its command to the model that it is given. */
  append(write: (model: Model) => Write): void {
    const model = new Model(this.keys, this.modelAt(this.lastIndex));
    this.time += this.random.pick([0, 0, 500]);
    const { command, result, description } = write(model);
    this.trace(`entry ${model.index}: ${description}`);
    this.#models.push(model);
    this.#entries.push({
      entry: commandEntry(model.index, command.schema, command.bytes.slice(), this.time),
      result,
    });
  }
}

import { setTimeout as sleep } from "node:timers/promises";
import type { CountedGroups } from "./counted-groups.ts";
import { eachAtOnce } from "./counted-groups.ts";
import type { ObjectCounts } from "./object-counts.ts";
import { minus } from "./object-counts.ts";

/** This many groups are in memory at a time. Each member in memory keeps three files open. */
const WAVE = 100;
const CLIENTS = 8;

/** Writes many groups, leaves them idle, and reads them back. Each step leaves all groups evicted. */
export class ManyGroups {
  readonly names: readonly string[];
  readonly #groups: CountedGroups;

  constructor(groups: CountedGroups, count: number) {
    this.#groups = groups;
    this.names = Array.from({ length: count }, (_, number) => `room-${number}`);
  }

  write(names = this.names): Promise<ObjectCounts> {
    return this.#inWaves(names, (name) => this.#groups.put(name, `of ${name}`));
  }

  /** Returns the counts for `ms` milliseconds without requests. `alarmIsPending` is the value at the end. */
  async idle(ms: number): Promise<ObjectCounts> {
    const before = await this.#groups.totals();
    await sleep(ms);
    const after = await this.#groups.totals();
    return { ...minus(after, before), alarmIsPending: after.alarmIsPending };
  }

  /** Throws unless each group has its own value. */
  readBack(): Promise<ObjectCounts> {
    return this.#inWaves(this.names, (name) => this.#expect(name, `of ${name}`));
  }

  /** Reads `count` groups that were never written, and throws if any has the key. */
  readUnknown(count: number): Promise<ObjectCounts> {
    const names = Array.from({ length: count }, (_, number) => `unknown-${number}`);
    return this.#inWaves(names, (name) => this.#expect(name, null));
  }

  async #expect(name: string, wanted: string | null): Promise<void> {
    const value = await this.#groups.read(name);
    if (value !== wanted) throw new Error(`the key of ${name} is ${value}, not ${wanted}`);
  }

  async #inWaves(names: readonly string[], use: (name: string) => Promise<void>): Promise<ObjectCounts> {
    const before = await this.#groups.totals();
    for (let first = 0; first < names.length; first += WAVE) {
      const wave = names.slice(first, first + WAVE);
      await eachAtOnce(wave, CLIENTS, use);
      await this.#groups.evict(wave);
    }
    return minus(await this.#groups.totals(), before);
  }
}

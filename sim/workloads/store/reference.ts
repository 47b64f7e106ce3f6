import type { Operation } from "../../../shared/store/commands/operations.ts";
import type { BatchResult, OperationResult } from "../../../shared/store/commands/results.ts";
import { compareBytes } from "../../../shared/store/keys/keys.ts";

interface ReferenceValue {
  readonly value: Uint8Array;
  readonly flags: number;
  readonly createRevision: number;
  readonly modifyRevision: number;
  readonly version: number;
  readonly expiresAt?: number;
}

interface ReferenceKey extends ReferenceValue {
  readonly key: string;
}

interface KeyVersion {
  readonly revision: number;
  /** The key's value in this version, or null if the key was deleted. */
  readonly stored: ReferenceValue | null;
}

type KeyPredicate = (key: string) => boolean;

const NOW = Number.POSITIVE_INFINITY;
const decoder = new TextDecoder("utf-8", { fatal: false, ignoreBOM: true });
const encoder = new TextEncoder();

/**
 * A simple key-value store that keeps every version of every key, so that answers can be compared with the state at every
 * index. The simulator, the request fuzzer and the store's own tests compare the store with it.
 */
export class ReferenceStore {
  /**
   * Whether a single unconditional put is a no-op if the key already has the same value and flags. The cluster
   * version decides this behavior.
   */
  skipsUnchanged = false;
  readonly #versions = new Map<string, KeyVersion[]>();
  /** Indexes of the entries that changed something, ascending. */
  readonly #revisions: number[] = [];
  /** Keys that the present entry has changed so far. */
  readonly #staged = new Map<string, ReferenceValue | null>();

  /** Applies a text command, and returns its result: `refused` if it is malformed. */
  command(revision: number, command: string): unknown {
    const result = this.#text(revision, command);
    this.#commit(revision);
    return result;
  }

  /** `time` is the entry's, from which the durations of expiring puts count. */
  operations(revision: number, operations: readonly Operation[], atomic: boolean, time = 0): BatchResult {
    const isLone = operations.length === 1 && operations[0]?.cas === null;
    const results = operations.map((operation) => this.#operation(revision, operation, isLone, time));
    if (!atomic || results.every(({ ok }) => ok)) {
      this.#commit(revision);
      return { ok: true, results };
    }
    this.#staged.clear();
    return {
      ok: false,
      results: operations.map((operation, at) => {
        const isRecursive = operation.type === "delete" && operation.recurse;
        const ModifyIndex = isRecursive ? 0 : (this.get(operation.key)?.modifyRevision ?? 0);
        return { ok: false, ModifyIndex, code: results[at]?.code ?? "rolled-back" };
      }),
    };
  }

  get(key: string): ReferenceValue | null {
    const staged = this.#staged.get(key);
    return staged !== undefined ? staged : (this.#versions.get(key)?.at(-1)?.stored ?? null);
  }

  /** The keys that exist after entry `index`, in the order of their bytes. */
  select(matches: KeyPredicate, index: number = NOW): ReferenceKey[] {
    const found = this.#matching(matches).flatMap(([key, versions]) => {
      const stored = versions.findLast(({ revision }) => revision <= index)?.stored;
      return stored ? [{ key, ...stored }] : [];
    });
    return found.sort((a, b) => compareBytes(encoder.encode(a.key), encoder.encode(b.key)));
  }

  list(prefix: string, index: number = NOW): ReferenceKey[] {
    return this.select((key) => key.startsWith(prefix), index);
  }

  /** Index of the newest change up to `index`; 0 if there was none. */
  lastChange(index: number = NOW): number {
    return this.#revisions.findLast((revision) => revision <= index) ?? 0;
  }

  /** Returns the index of the key's newest change, including deletions. */
  lastChangeOf(key: string): number {
    return this.#versions.get(key)?.at(-1)?.revision ?? 0;
  }

  lastChangeUnder(prefix: string): number {
    const under = this.#matching((key) => key.startsWith(prefix));
    return Math.max(0, ...under.map(([key]) => this.lastChangeOf(key)));
  }

  /** Index of the first change of a matching key after `index`; Infinity if there was none. */
  nextChange(matches: KeyPredicate, index: number): number {
    const changes = this.#matching(matches).flatMap(
      ([, versions]) => versions.find(({ revision }) => revision > index)?.revision ?? [],
    );
    return Math.min(...changes);
  }

  #matching(matches: KeyPredicate): [key: string, versions: readonly KeyVersion[]][] {
    return [...this.#versions].filter(([key]) => matches(key));
  }

  #text(revision: number, command: string): unknown {
    const set = /^set\s+([^\s=]+)\s*=\s*(.*)$/is.exec(command);
    if (set !== null) {
      this.#put(revision, set[1]!, encoder.encode(set[2]!), 0, true);
      return "OK";
    }
    const [verb, key, ...words] = command.split(/\s+/);
    if (key === undefined) return "refused";
    const stored = this.get(key);
    const held = stored && decoder.decode(stored.value);
    switch (`${verb!.toUpperCase()} ${words.length}`) {
      case "GET 0":
        return held;
      case "DEL 0":
        if (held !== null) this.#staged.set(key, null);
        return held === null ? 0 : 1;
      case "CAS 2":
        if (held !== words[0]) return false;
        this.#put(revision, key, encoder.encode(words[1]!), 0, true);
        return true;
      default:
        return "refused";
    }
  }

  #operation(revision: number, operation: Operation, isLone: boolean, time: number): OperationResult {
    const { key, cas } = operation;
    if (operation.type === "delete" && operation.recurse) {
      const keys = new Set([...this.#versions.keys(), ...this.#staged.keys()]);
      const present = [...keys].filter((each) => each.startsWith(key) && this.get(each) !== null);
      for (const each of present) this.#staged.set(each, null);
      return { ok: true, ModifyIndex: present.length > 0 ? revision : 0 };
    }
    const ModifyIndex = this.get(key)?.modifyRevision ?? 0;
    if (operation.type === "delete" && ModifyIndex === 0) return { ok: true, ModifyIndex };
    if (cas !== null && cas !== ModifyIndex) return { ok: false, ModifyIndex, code: "cas-failed" };
    if (operation.type === "delete") this.#staged.set(key, null);
    else {
      const { value, flags, expiry } = operation;
      const expiresAt = expiry && ("atMs" in expiry ? expiry.atMs : time + expiry.inMs);
      this.#put(revision, key, value, flags, isLone, expiresAt);
    }
    return { ok: true, ModifyIndex: this.get(key)?.modifyRevision ?? revision };
  }

  #put(
    revision: number,
    key: string,
    value: Uint8Array,
    flags: number,
    isLone: boolean,
    expiresAt?: number,
  ): void {
    const before = this.get(key);
    // Setting or removing an expiry is always a change.
    const maySkip = isLone && this.skipsUnchanged && (expiresAt ?? before?.expiresAt) === undefined;
    if (maySkip && before?.flags === flags && compareBytes(before.value, value) === 0) return;
    const createRevision = before?.createRevision ?? revision;
    const version = (before?.version ?? 0) + 1;
    const stored = { value, flags, createRevision, modifyRevision: revision, version };
    this.#staged.set(key, expiresAt === undefined ? stored : { ...stored, expiresAt });
  }

  #commit(revision: number): void {
    for (const [key, stored] of this.#staged)
      this.#versions.getOrInsertComputed(key, () => []).push({ revision, stored });
    if (this.#staged.size > 0) this.#revisions.push(revision);
    this.#staged.clear();
  }
}

import { decodeKey } from "../keys/bytes.ts";
import type { KeyHash } from "../keys/key-hash.ts";
import type { KeyState } from "../keys/key-state.ts";
import type { ChangeLog } from "../tables/change-log.ts";
import { UNKNOWN_ROW } from "../tables/key-row.ts";
import { sortedUnder } from "./dirty-keys.ts";
import { KeyRecord } from "./key-record.ts";

/**
 * Each evicted key has a 32-bit mark (see `DroppedKeys`). The low 12 bits come from the id of its change log segment, and
 * the rest from the key's hash.
 */
const SEGMENT_IDS = 1 << 12;
const MAX_PREFIX_LENGTH = 32;

/**
 * The dirty keys that the store evicted from memory while the node was quiesced. Their states are in the change log.
 * Only a four-byte *mark* per key stays in memory, with the key's hash and segment. So looking up an evicted key reads one
 * segment, and looking up another key reads none.
 */
export class DroppedKeys {
  readonly #log: ChangeLog;
  readonly #hash: KeyHash;
  /** The marks (hash and segment id) of the evicted keys, sorted. A key that was evicted several times has several marks. */
  #marks = new Uint32Array(0);
  /**
   * For each change log segment, the common prefix of its evicted keys. A prefix search uses it to skip segments that cannot
   * match.
   */
  readonly #prefixes = new Map<number, string>();
  #lastSegment = 0;
  /** A cache of the change log segments read since the last eviction, by id. Its records are never modified. */
  readonly #read = new Map<number, Map<string, KeyRecord>>();
  /** The newest cached record of each key, sorted; null if the list must be rebuilt. */
  #sorted: KeyRecord[] | null = null;

  constructor(log: ChangeLog, hash: KeyHash) {
    this.#log = log;
    this.#hash = hash;
  }

  add(records: readonly KeyRecord[]): void {
    const marks = new Uint32Array(this.#marks.length + records.length);
    marks.set(this.#marks, records.length);
    for (const [at, { key, keys, keyOffset, keyLength, segment }] of records.entries()) {
      marks[at] = firstMark(this.#hash.of(keys, keyOffset, keyLength)) + (segment % SEGMENT_IDS);
      const prefix = this.#prefixes.get(segment) ?? key.slice(0, MAX_PREFIX_LENGTH);
      this.#prefixes.set(segment, commonPrefix(prefix, key));
      this.#lastSegment = Math.max(this.#lastSegment, segment);
    }
    this.#marks = marks.sort();
    this.dropCache();
  }

  dropCache(): void {
    this.#read.clear();
    this.#sorted = null;
  }

  /** Rebuilds an evicted key's record from the change log. Returns undefined if the key was not evicted. */
  find(bytes: Uint8Array, offset: number, length: number): KeyRecord | undefined {
    const segments = this.#segmentsOf(this.#hash.of(bytes, offset, length));
    if (segments.length === 0) return undefined;
    const key = decodeKey(bytes, offset, length);
    for (const segment of segments) {
      const found = this.#recordsIn(segment).get(key);
      if (found !== undefined) return recordOf(found, segment);
    }
    return undefined;
  }

  /**
   * Returns the evicted keys under `prefix`, sorted by code units. The records are not copies. Modifying them corrupts this
   * object's cache, so a caller that does so must not use this `DroppedKeys` again.
   */
  under(prefix: string): KeyRecord[] {
    for (const [segment, common] of this.#prefixes)
      if (common.startsWith(prefix) || prefix.startsWith(common)) this.#recordsIn(segment);
    if (this.#sorted === null) {
      const segments = [...this.#read].sort(([a], [b]) => a - b);
      const newest = new Map(segments.flatMap(([, records]) => [...records]));
      this.#sorted = [...newest.values()].sort((a, b) => (a.key < b.key ? -1 : 1));
    }
    return sortedUnder(this.#sorted, prefix);
  }

  /** The segments that may have a key with this hash, the newest first. */
  #segmentsOf(hash: number): number[] {
    const marks = this.#marks;
    const first = firstMark(hash);
    let at = 0;
    for (let end = marks.length; at < end;) {
      const middle = (at + end) >>> 1;
      if (marks[middle]! < first) at = middle + 1;
      else end = middle;
    }
    const segments: number[] = [];
    for (; at < marks.length && marks[at]! < first + SEGMENT_IDS; at++) {
      const lowest = marks[at]! - first;
      const newest = lowest + SEGMENT_IDS * Math.floor((this.#lastSegment - lowest) / SEGMENT_IDS);
      for (let id = newest; id > 0; id -= SEGMENT_IDS) if (this.#prefixes.has(id)) segments.push(id);
    }
    return segments.sort((a, b) => b - a);
  }

  #recordsIn(segment: number): Map<string, KeyRecord> {
    let records = this.#read.get(segment);
    if (records === undefined) {
      records = new Map(this.#log.changesIn(segment).map((one) => [one.key, recordOf(one, segment)]));
      this.#read.set(segment, records);
      this.#sorted = null;
    }
    return records;
  }
}

function firstMark(hash: number): number {
  return (hash & -SEGMENT_IDS) >>> 0;
}

function recordOf(state: KeyState, segment: number): KeyRecord {
  const record = new KeyRecord(state.key, state.keyBytes);
  record.setState(state);
  record.segment = segment;
  record.rowSum = UNKNOWN_ROW;
  return record;
}

function commonPrefix(prefix: string, key: string): string {
  let length = 0;
  while (length < prefix.length && prefix[length] === key[length]) length++;
  return prefix.slice(0, length);
}

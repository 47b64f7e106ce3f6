import type { Entry, LogIndex } from "../../raft/types.ts";
import type { Payload } from "../../storage/entry.ts";
import { entryChecksum } from "../../storage/entry-checksum.ts";
import type { LogStore } from "../../storage/log-store.ts";
import type { RaftReader } from "../core.ts";
import type { Fingerprint } from "../messages.ts";
import type { LogTail } from "./log-tail.ts";

interface FingerprintParts {
  readonly log: LogStore;
  readonly raft: RaftReader;
  readonly tail: LogTail;
}

/**
 * How many fingerprints are cached. Each is used several times: for each follower, for the responses, and with the next
 * entries.
 */
const CACHED = 8;

/**
 * Computes the fingerprints of this node's entries, which tell apart two entries with the same index and term. A fingerprint
 * has both a timestamp and a checksum, because after a storage rollback either may repeat. Timestamps can repeat if the
 * log's time is ahead of the clock. A command's origin, which the checksum covers, can repeat because the boot number is
 * rolled back too.
 */
export class EntryFingerprints {
  readonly #parts: FingerprintParts;
  /** Recent fingerprints, newest first. Index and term are the key, because they identify an entry within one log. */
  readonly #cached: Fingerprint[] = [];

  constructor(parts: FingerprintParts) {
    this.#parts = parts;
  }

  /**
   * Clears the cache. Call it before an entry is replaced by another of the same term, because the cache is keyed by index
   * and term and would return the old fingerprint.
   */
  forget(): void {
    this.#cached.length = 0;
  }

  /** Returns the fingerprint of the entry at `index`, or undefined if the log has no such entry. */
  at(index: LogIndex): Fingerprint | undefined {
    const { raft, log, tail } = this.#parts;
    const term = raft.termAt(index);
    if (index === 0 || term === undefined) return undefined;
    // A compacted entry is deleted or trimmed, so its fingerprint has only the index and the term.
    if (index < log.start.index) return { index, term };
    if (index === log.start.index) {
      const { time, last } = log.start;
      return { index, term, time, ...(last?.index === index && { checksum: last.checksum }) };
    }
    for (const known of this.#cached) if (known.index === index && known.term === term) return known;
    const entry = raft.untakenEntryAt(index) ?? tail.read(index, index, 0)[0]!;
    // The fingerprint has no timestamp yet, because entries that Raft creates itself get theirs at the end of the loop turn.
    if (entry.data === undefined) return { index, term };
    const fingerprint = fingerprintOf(entry);
    if (this.#cached.unshift(fingerprint) > CACHED) this.#cached.pop();
    return fingerprint;
  }
}

export function fingerprintOf({ index, term, kind, data }: Entry): Fingerprint {
  return { index, term, time: (data as Payload).time, checksum: entryChecksum(kind, data as Payload) };
}

/** Whether two fingerprints match. A field that one of them lacks is ignored. */
export function areSame(a: Fingerprint, b: Fingerprint): boolean {
  return (
    a.term === b.term &&
    (a.time ?? b.time) === (b.time ?? a.time) &&
    (a.checksum ?? b.checksum) === (b.checksum ?? a.checksum)
  );
}

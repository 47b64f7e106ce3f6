import type { Entry, LogIndex } from "../../../raft/types.ts";
import { crc32cOfBody } from "../../../storage/crc32c.ts";
import type { Payload } from "../../../storage/entry.ts";
import { rowChecksum } from "../../../storage/entry-row.ts";
import type { NodeContext } from "../../node-context.ts";
import type { Fingerprint } from "../../wire/messages.ts";

/** One entry is named in several messages: to each follower, in their responses, and before the next entries. */
const CACHED = 8;

/**
 * The fingerprints of this node's entries. The time alone does not tell two entries apart, because the log's time may
 * be ahead of the clock. Neither does the origin, because boot numbers are set back with the storage.
 */
export class EntryFingerprints {
  readonly #context: NodeContext;
  /** The newest first. Index and term identify an entry within one log. */
  readonly #cached: Fingerprint[] = [];

  constructor(context: NodeContext) {
    this.#context = context;
  }

  /** An entry is about to be replaced by one of the same term. */
  forget(): void {
    this.#cached.length = 0;
  }

  /** undefined: the log has no such entry. */
  at(index: LogIndex): Fingerprint | undefined {
    const { raft, log, tail } = this.#context;
    const term = raft.termAt(index);
    if (index === 0 || term === undefined) return undefined;
    // Compacted entries are gone or trimmed.
    if (index < log.start.index) return { index, term };
    if (index === log.start.index) return { index, term, time: log.start.time };
    for (const known of this.#cached) if (known.index === index && known.term === term) return known;
    const entry = raft.untakenEntryAt(index) ?? tail.read(index, index, 0)[0]!;
    // The core's own entries get their time at the end of the turn.
    if (entry.data === undefined) return { index, term };
    const fingerprint = fingerprintOf(entry);
    if (this.#cached.unshift(fingerprint) > CACHED) this.#cached.pop();
    return fingerprint;
  }
}

/**
 * Members compare these across releases, so the checksum's input must never change. It omits the body of a
 * configuration, which each member encodes by itself.
 */
export function fingerprintOf({ index, term, kind, data }: Entry): Fingerprint {
  const { time, origin, schema, bytes } = data as Payload;
  if (kind !== "command") return { index, term, time, checksum: rowChecksum(kind) };
  const head =
    origin === null ? rowChecksum(schema) : rowChecksum(schema, origin.boot, origin.sequence, origin.node);
  return { index, term, time, checksum: crc32cOfBody(bytes, head) };
}

/** Compares the parts that both have. */
export function areSame(a: Fingerprint, b: Fingerprint): boolean {
  return (
    a.term === b.term &&
    (a.time ?? b.time) === (b.time ?? a.time) &&
    (a.checksum ?? b.checksum) === (b.checksum ?? a.checksum)
  );
}

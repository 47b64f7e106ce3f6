import { invariant } from "../../errors.ts";
import { ByteReader, decodeKey, putVarint } from "../keys/bytes.ts";
import { MAX_EXTRA_BYTES } from "../keys/key-extra.ts";
import type { KeyChange } from "../keys/key-state.ts";
import type { KeyPlace } from "../keys/keys.ts";
import { MAX_KEY_BYTES } from "../keys/keys.ts";

/** A segment of the change log: consecutive key changes, encoded as bytes. */
export interface Segment {
  /** Revisions of the first and of the last change. */
  readonly first: number;
  readonly last: number;
  readonly bytes: Uint8Array;
}

/**
 * A segment with this many bytes is full. Each segment is one SQL row, so this size spreads the fixed cost of a row over
 * many changes.
 */
const SEGMENT_BYTES = 4096;
/** The maximum size of a change's nine varints, each up to 2^53-1. */
const NUMBERS_BYTES = 9 * 8;
const MAX_CHANGE_BYTES = MAX_KEY_BYTES + MAX_EXTRA_BYTES + NUMBERS_BYTES;
/** A marker added to the encoded key length if the change has an `extra` field. It is larger than any real key length. */
const HAS_EXTRA = 1024;
const ASCII = /^[ -~]*$/;

/**
 * Writes changes as bytes, in the order in which they were made. All numbers are LEB128 varints:
 *
 *     change = revision less that of the change before (less 0 for the first), key,
 *              revision less the previous one (0: there is none), version,
 *              unless version is 0, which is a deletion: value offset, value length, revision less the create revision,
 *              flags, [extra]
 *     key    = length in bytes (plus HAS_EXTRA if there is one), bytes
 *     extra  = length in bytes, ASCII
 */
export class SegmentWriter {
  /**
   * The buffer starts empty and grows on demand. Thousands of small stores may share a process, and a full-size buffer for
   * each would waste memory.
   */
  #bytes = new Uint8Array(0);
  #length = 0;
  #first = 0;
  #last = 0;

  get isEmpty(): boolean {
    return this.#length === 0;
  }

  /** Whether the segment has reached its size limit. If so, call `finish` before the next `add`. */
  get isFull(): boolean {
    return this.#length >= SEGMENT_BYTES;
  }

  add(change: KeyChange & KeyPlace): void {
    const { revision, previousRevision, version, extra } = change;
    if (this.#length === 0) {
      this.#first = revision;
      this.#last = 0;
    }
    const room = this.#length + change.keyLength + (extra?.length ?? 0) + NUMBERS_BYTES;
    if (room > this.#bytes.length) this.#grow(room);
    const bytes = this.#bytes;
    let end = putVarint(bytes, this.#length, revision - this.#last);
    end = putVarint(bytes, end, change.keyLength + (extra === null ? 0 : HAS_EXTRA));
    end = putKey(bytes, end, change);
    end = putVarint(bytes, end, previousRevision === 0 ? 0 : revision - previousRevision);
    end = putVarint(bytes, end, version);
    if (version !== 0) {
      end = putVarint(bytes, end, change.valueOffset);
      end = putVarint(bytes, end, change.valueLength);
      end = putVarint(bytes, end, revision - change.createRevision);
      end = putVarint(bytes, end, change.flags);
    }
    if (extra !== null) {
      end = putVarint(bytes, end, extra.length);
      for (let at = 0; at < extra.length; at++) bytes[end++] = extra.charCodeAt(at);
    }
    this.#last = revision;
    this.#length = end;
  }

  #grow(room: number): void {
    const grown = new Uint8Array(Math.min(2 * room, SEGMENT_BYTES + MAX_CHANGE_BYTES));
    grown.set(this.#bytes);
    this.#bytes = grown;
  }

  /** A view of the changes since the last `finish`. */
  get bytes(): Uint8Array {
    return this.#bytes.subarray(0, this.#length);
  }

  /** Returns the changes since the last call. There must be at least one. */
  finish(): Segment {
    invariant(
      this.#length <= this.#bytes.length,
      "a segment has room for its changes",
      () => `${this.#length} bytes, and room for ${this.#bytes.length}`,
    );
    const bytes = this.#bytes.slice(0, this.#length);
    this.#length = 0;
    return { first: this.#first, last: this.#last, bytes };
  }
}

/** Copies the key's bytes to position `at`, and returns the position after them. */
function putKey(bytes: Uint8Array, at: number, { keys, keyOffset, keyLength }: KeyPlace): number {
  for (let from = 0; from < keyLength; from++) bytes[at + from] = keys[keyOffset + from]!;
  return at + keyLength;
}

/** The changes of a segment, in their order. Throws like a ByteReader, or an InvariantViolation. */
export function readSegment(bytes: Uint8Array): KeyChange[] {
  const reader = new ByteReader(bytes);
  const changes: KeyChange[] = [];
  for (let revision = 0; !reader.atEnd;) {
    revision += reader.varint();
    const marked = reader.varint();
    const keyLength = marked % HAS_EXTRA;
    const keyOffset = reader.skip(keyLength);
    const keyBytes = bytes.slice(keyOffset, keyOffset + keyLength);
    const back = reader.varint();
    const previousRevision = back === 0 ? 0 : revision - back;
    const version = reader.varint();
    const isDeletion = version === 0;
    const valueOffset = isDeletion ? 0 : reader.varint();
    const valueLength = isDeletion ? 0 : reader.varint();
    const createRevision = isDeletion ? 0 : revision - reader.varint();
    const flags = isDeletion ? 0 : reader.varint();
    const extra = marked < HAS_EXTRA ? null : reader.text();
    invariant(
      previousRevision < revision && createRevision <= revision,
      "changes are chained backwards",
      () => `revision ${revision}: previous ${previousRevision}, created ${createRevision}`,
    );
    invariant(
      Number.isSafeInteger(revision) &&
        previousRevision >= 0 &&
        createRevision >= 0 &&
        (extra === null || ASCII.test(extra)),
      "a change's revisions are log indexes, and its extra field is ASCII",
      () => `revision ${revision}: previous ${previousRevision}, created ${createRevision}`,
    );
    const state = { revision, version, valueOffset, valueLength, createRevision, flags, extra };
    changes.push({ key: decodeKey(keyBytes), keyBytes, previousRevision, ...state });
  }
  return changes;
}

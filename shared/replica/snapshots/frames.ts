import { hasCode, RaftLiteError } from "../../errors.ts";
import type { LogIndex, Term } from "../../raft/types.ts";
import { crc32c } from "../../storage/crc32c.ts";
import type { SnapshotStart } from "../../storage/log-start.ts";
import type { TableRows } from "../../storage/table-rows.ts";
import type { SchemaObject } from "../../storage/table-schema.ts";
import { joinBytes } from "../../util/join-bytes.ts";
import { MessageFields, parseObject } from "../codec/fields.ts";
import { PackedReader, PackedWriter } from "../codec/packed.ts";
import { readRows, writeRows } from "../codec/packed-rows.ts";
import { readFingerprint } from "../codec/wire-entry.ts";
import type { Fingerprint } from "../messages.ts";

export const SNAPSHOT_FORMAT = 1;

/** The first frame of a snapshot. */
export interface SnapshotHead {
  readonly format: number;
  /** The start of the log that the snapshot contains. */
  readonly start: SnapshotStart;
  /**
   * The sender's applied index when the snapshot began. The snapshot's entries must not be combined with a state older than
   * this, because such a state may need entries that the sender has compacted.
   */
  readonly applied: LogIndex;
  /** Entries up to this index are omitted, because the receiver has them from an earlier snapshot. */
  readonly after: LogIndex;
  /** The approximate disk space of the whole snapshot. Earlier releases do not send it. */
  readonly bytes?: number;
  /** True for a backup that holds only the current state (current-backup.ts). Earlier releases ignore it. */
  readonly isCurrent?: boolean;
}

/** The last frame of a snapshot, with the facts that are known only at its end. */
export interface SnapshotEnd {
  /** The snapshot's applied index. */
  readonly index: LogIndex;
  /** The last index that the stored state reflects. Later entries are applied again at startup. */
  readonly contained: LogIndex;
  readonly term: Term;
  /** The fingerprint of the entry at `index`. Absent in backups, and in snapshots of earlier releases. */
  readonly fingerprint?: Fingerprint | undefined;
  readonly clusterId: string;
  /** The names of all tables in the snapshot, including empty ones. */
  readonly tables: readonly string[];
  /** The definitions of the state machine's own tables. Earlier releases neither write nor read them. */
  readonly schema?: readonly SchemaObject[];
}

/**
 * A snapshot as bytes, on its way to another node or in a file:
 *
 *     snapshot = head, rows …, end
 *     frame    = length of the content (4 bytes), checksum (4 bytes), content
 *     content  = kind (1 byte), then the head or the end as JSON, or rows of one table
 *
 * The checksum is the CRC-32C of all contents so far. So a frame that is damaged, missing or in the wrong place is noticed.
 */
export type Frame =
  | { readonly kind: "head"; readonly head: SnapshotHead }
  | { readonly kind: "rows"; readonly rows: TableRows }
  | { readonly kind: "end"; readonly end: SnapshotEnd };

const KINDS = ["head", "rows", "end"] as const;
/** The frame kind for rows with type tags. Earlier releases reject this kind, so they cannot mistake a tag for part of a value. */
const TAGGED_ROWS = KINDS.length;
const FRAME_HEADER_BYTES = 8;
/**
 * A valid frame is much shorter than this. A greater length must be corrupt, so the reader fails at once instead of
 * buffering input for that frame.
 */
const MAX_FRAME_BYTES = 64 << 20;

export class FrameWriter {
  #checksum = 0;

  write(frame: Frame): Uint8Array {
    const writer = new PackedWriter(64 << 10);
    writer.length(0);
    writer.length(0);
    writer.byte(frame.kind === "rows" && frame.rows.isTagged ? TAGGED_ROWS : KINDS.indexOf(frame.kind));
    if (frame.kind === "rows") writeRows(writer, frame.rows);
    else writer.text(JSON.stringify(frame.kind === "head" ? frame.head : frame.end));
    const bytes = writer.finish();
    const content = bytes.subarray(FRAME_HEADER_BYTES);
    this.#checksum = crc32c(content, this.#checksum);
    const view = new DataView(bytes.buffer, bytes.byteOffset);
    view.setUint32(0, content.length, true);
    view.setUint32(4, this.#checksum, true);
    return bytes;
  }
}

/** Reassembles frames from arbitrary chunks of bytes. Throws `snapshot-damaged`. */
export class SnapshotFrameReader {
  #checksum = 0;
  /** The bytes of a frame that is not complete yet. */
  #parts: Uint8Array[] = [];
  #length = 0;

  /** Consumes the next chunk, and yields the frames that it completes. */
  *read(bytes: Uint8Array): Generator<Frame, void> {
    this.#parts.push(bytes);
    this.#length += bytes.length;
    if (this.#length < FRAME_HEADER_BYTES) return;
    let rest = this.#parts.length === 1 ? this.#parts[0]! : joinBytes(this.#parts);
    while (rest.length >= FRAME_HEADER_BYTES) {
      const view = new DataView(rest.buffer, rest.byteOffset, FRAME_HEADER_BYTES);
      const length = view.getUint32(0, true);
      if (length > MAX_FRAME_BYTES) throw damagedSnapshot("a length in it cannot be right");
      const end = FRAME_HEADER_BYTES + length;
      if (rest.length < end) break;
      const content = rest.subarray(FRAME_HEADER_BYTES, end);
      this.#checksum = crc32c(content, this.#checksum);
      if (this.#checksum !== view.getUint32(4, true))
        throw damagedSnapshot("a checksum in it does not match");
      rest = rest.subarray(end);
      yield readFrame(content);
    }
    this.#parts = [rest];
    this.#length = rest.length;
  }

  /** Whether the bytes read so far end at a frame boundary. */
  get isBetweenFrames(): boolean {
    return this.#length === 0;
  }
}

export function damagedSnapshot(problem: string): RaftLiteError {
  return new RaftLiteError("snapshot-damaged", `the snapshot is damaged: ${problem}`, {
    status: 400,
    details: { problem },
  });
}

/** Parses and validates a frame. A correct checksum does not prove that a node wrote the content. */
function readFrame(content: Uint8Array): Frame {
  const reader = new PackedReader(content);
  try {
    const number = reader.byte();
    const kind = number === TAGGED_ROWS ? "rows" : KINDS[number];
    if (kind === "rows") return { kind, rows: readRows(reader, number === TAGGED_ROWS) };
    if (kind === "head") return { kind, head: readHead(parseObject(reader.text())) };
    if (kind === "end") return { kind, end: readEnd(parseObject(reader.text())) };
  } catch (error) {
    throw hasCode(error, "bad-message") ? damagedSnapshot(error.message) : error;
  }
  throw damagedSnapshot("it has a part that this release does not know");
}

function readHead(fields: MessageFields): SnapshotHead {
  const format = fields.count("format");
  // Do not parse the fields of an unknown snapshot format. The caller rejects the snapshot by its format number.
  if (format !== SNAPSHOT_FORMAT)
    return { format, start: { index: 0, time: 0, commands: 0 }, applied: 0, after: 0 };
  const start = fields.object("start");
  const last = start.has("last") ? start.object("last") : null;
  return {
    format,
    start: {
      index: start.count("index"),
      time: start.count("time"),
      ...(last && { last: { index: last.count("index"), checksum: last.count("checksum") } }),
      commands: start.count("commands"),
    },
    applied: fields.count("applied"),
    after: fields.count("after"),
    ...(fields.has("bytes") && { bytes: fields.count("bytes") }),
    ...(fields.has("isCurrent") && { isCurrent: fields.boolean("isCurrent") }),
  };
}

function readEnd(fields: MessageFields): SnapshotEnd {
  return {
    index: fields.count("index"),
    contained: fields.count("contained"),
    term: fields.count("term"),
    ...(fields.has("fingerprint") && { fingerprint: readFingerprint(fields.object("fingerprint")) }),
    clusterId: fields.text("clusterId"),
    tables: fields.texts("tables"),
    ...(fields.has("schema") && { schema: fields.list("schema").map(readSchemaObject) }),
  };
}

function readSchemaObject(value: unknown): SchemaObject {
  const fields = MessageFields.of(value, "schema");
  return {
    type: fields.text("type"),
    name: fields.text("name"),
    table: fields.text("table"),
    sql: fields.text("sql"),
    ...(fields.has("sequence") && { sequence: fields.text("sequence") }),
  };
}

import { rowText } from "../../../shared/http/kv/kv-reply.ts";
import type { StoredKey } from "../../../shared/store/keys/stored-key.ts";

const CRLF_BYTES = 2;

/** One state of a key as a line of a watch stream. It is encoded once, as a chunk of HTTP/1.1, for all streams of the key. */
export class StateLine {
  /** See `versionOf`. */
  readonly version: number;
  /** The store's index when the state was read. */
  readonly index: number;
  readonly chunk: Buffer;
  /** The position in `chunk` after the index. */
  readonly #restAt: number;

  constructor(row: StoredKey | null, index: number) {
    const rest = `,"KV":${row === null ? "null" : rowText(row)}}\n`;
    const restBytes = Buffer.byteLength(rest);
    const start = chunkStart(index, restBytes);
    this.version = versionOf(row);
    this.index = index;
    this.chunk = Buffer.from(`${start}${rest}\r\n`);
    this.#restAt = start.length;
  }

  /**
   * Returns the line in two parts, with another index. A stream that begins later needs the store's index of that moment,
   * and still shares the row. `isChunk`: whether to include the chunk's framing.
   */
  parts(index: number, isChunk: boolean): readonly [start: string, rest: Buffer] {
    const rest = this.chunk.subarray(this.#restAt);
    if (isChunk) return [chunkStart(index, rest.length - CRLF_BYTES), rest];
    return [lineStart(index), rest.subarray(0, -CRLF_BYTES)];
  }
}

/** Tells the states of one key apart: every change of a row moves its ModifyIndex. An absent key has version 0. */
function versionOf(row: StoredKey | null): number {
  return row?.modifyRevision ?? 0;
}

function lineStart(index: number): string {
  return `{"Index":${index}`;
}

function chunkStart(index: number, restBytes: number): string {
  const start = lineStart(index);
  return `${(start.length + restBytes).toString(16)}\r\n${start}`;
}

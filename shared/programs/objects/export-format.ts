import { RaftLiteError } from "../../errors.ts";
import type { LogIndex } from "../../raft/types.ts";
import { crc32c } from "../../storage/crc32c.ts";
import { sizeText } from "../../text/size-text.ts";
import { joinBytes } from "../../util/join-bytes.ts";
import { fieldsOf, parseJson } from "../../util/json.ts";
import type { Edit } from "./edits.ts";
import { IN_PLACE } from "./edits.ts";
import { PROTOTYPES } from "./kinds.ts";

/**
 * An object's export. Every later release must import it.
 *
 *     {"format":1,"migrations":["v2"],"index":7,"state":[[-1,[1],{"edit":1}],[0,null,"count",5]],"checksum":123}
 *
 * `state` lists the edits (edits.ts) that replace any state with this one. The list is flat, because a shallow state can have
 * long chains of references, such as a linked list inside a Map. `checksum` is the CRC-32C of `migrations` followed by `state`,
 * both as `JSON.stringify` writes them, so an export survives reformatting. `index` is the log index at which the state was read.
 * It is outside the checksum, and exports from before release 0.13 lack it.
 */
const FORMAT = 1;

/** An export travels in one RPC, which Cloudflare limits to 32 MiB. */
const MAX_EXPORT_BYTES = 32_000_000;
const CHUNK_LENGTH = 64 << 10;
/** Leaves a log that starts above an export's index as many safe integers again. */
const MAX_INDEX = 2 ** 52;
/** A guard is this byte, which UTF-8 never contains, and then a log index as a float. */
const GUARD_MARK = 0xff;
const GUARD_BYTES = 9;

const encoder = new TextEncoder();

interface ParsedExport {
  readonly tags: readonly string[];
  /** The edits, as JSON. */
  readonly edits: string;
}

/** Encodes the result of `Mirror.dump`, and the tags of the migrations that it has had. */
export function writeExport(dump: Iterable<Edit>, tags: readonly string[], index?: LogIndex): Uint8Array {
  const migrations = JSON.stringify(tags);
  const chunks: Uint8Array[] = [];
  let bytes = 0;
  const append = (text: string): Uint8Array => {
    const chunk = encoder.encode(text);
    bytes += chunk.length;
    checkExportSize(bytes);
    chunks.push(chunk);
    return chunk;
  };
  append(
    `{"format":${FORMAT},"migrations":${migrations},${index === undefined ? "" : `"index":${index},`}"state":`,
  );
  let checksum = crc32c(encoder.encode(migrations));
  let pending = "[";
  for (const edit of dump) {
    // A dump's first edit fills an empty root, but an import replaces the root's one item.
    pending += edit[0] === IN_PLACE ? JSON.stringify(edit.with(1, [1])) : `,${JSON.stringify(edit)}`;
    if (pending.length < CHUNK_LENGTH) continue;
    checksum = crc32c(append(pending), checksum);
    pending = "";
  }
  checksum = crc32c(append(`${pending}]`), checksum);
  append(`,"checksum":${checksum}}`);
  return joinBytes(chunks);
}

export function checkExportSize(bytes: number): void {
  if (bytes <= MAX_EXPORT_BYTES) return;
  const message = `the export is larger than the limit of ${sizeText(MAX_EXPORT_BYTES)}`;
  throw new RaftLiteError("state-too-large", message, { status: 413, details: { outcome: "none" } });
}

/**
 * Returns an export's `index`, or 0 if it has none, without the memory that parsing would take. The pattern cannot match inside
 * the state, where a user's field names are array items, and quotes in strings are escaped.
 */
export function indexOfExport(text: string): LogIndex {
  const index = Number(/"index"\s*:\s*(\d+)/.exec(text)?.[1] ?? 0);
  if (index > MAX_INDEX) throw badExport("the export is damaged: its index is too large");
  return index;
}

/** Returns the bytes of an import that applies only if the state has not changed after the log index `unchangedSince`. */
export function guardImport(bytes: Uint8Array, unchangedSince: LogIndex): Uint8Array {
  const guard = new Uint8Array(GUARD_BYTES).fill(GUARD_MARK);
  new DataView(guard.buffer).setFloat64(1, unchangedSince);
  return joinBytes([guard, bytes]);
}

/** The inverse of `guardImport`. `unchangedSince` is null for a plain import. */
export function splitGuard(bytes: Uint8Array): { bytes: Uint8Array; unchangedSince: LogIndex | null } {
  if (bytes[0] !== GUARD_MARK) return { bytes, unchangedSince: null };
  const unchangedSince = new DataView(bytes.buffer, bytes.byteOffset).getFloat64(1);
  return { bytes: bytes.subarray(GUARD_BYTES), unchangedSince };
}

/** Decodes an export for a program with the migrations `knownTags`. Throws `bad-argument` with the cause. */
export function readExport(bytes: Uint8Array, knownTags: readonly string[]): ParsedExport {
  const parsed = parseJson(bytes);
  if (parsed === undefined) throw badExport("the export is damaged or incomplete: it is not valid JSON");
  const { format, migrations: tags, state, checksum } = fieldsOf(parsed);
  if (typeof format === "number" && format > FORMAT)
    throw badExport(`the export has format ${format}, which is newer than this release: upgrade raft-lite`);
  if (format !== FORMAT) throw badExport("the text is not an object's export: it has no valid format number");
  if (!Array.isArray(tags) || !tags.every((tag) => typeof tag === "string") || !isWholeState(state))
    throw badExport("the export is damaged: its state or its list of migrations is invalid");
  const unknown = tags.find((tag) => !knownTags.includes(tag))?.slice(0, 100);
  if (unknown !== undefined)
    throw badExport(`the export has the migration "${unknown}", which this program lacks: deploy it first`);
  const edits = JSON.stringify(state);
  if (checksum !== crc32c(encoder.encode(edits), crc32c(encoder.encode(JSON.stringify(tags)))))
    throw badExport("the export is damaged or was edited: its checksum does not match");
  return { tags, edits };
}

/** Whether the edits replace the root, and refer to nothing in the previous state. */
function isWholeState(edits: unknown): boolean {
  if (!Array.isArray(edits) || edits.length === 0) return false;
  const isItem = (item: unknown): boolean => {
    if (typeof item !== "object" || item === null) return true;
    if (Array.isArray(item)) return false;
    return Object.entries(item).every(([name, value]) =>
      name === "edit"
        ? Number.isInteger(value) && value > 0 && value < edits.length
        : (name === "number" || name === "bigint") && typeof value === "string",
    );
  };
  return edits.every((edit: unknown, at) => {
    if (!Array.isArray(edit)) return false;
    const [kind, base, ...items] = edit;
    const hasValidHead =
      at === 0
        ? kind === IN_PLACE && Array.isArray(base) && base.length === 1 && base[0] === 1 && items.length === 1
        : Number.isInteger(kind) && kind in PROTOTYPES && base === null;
    return hasValidHead && items.every(isItem);
  });
}

export function badExport(message: string): RaftLiteError {
  return new RaftLiteError("bad-argument", message, { status: 400, details: { outcome: "none" } });
}
